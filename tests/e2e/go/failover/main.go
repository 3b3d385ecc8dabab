// The Go clients of test_failover.py, which describes their arguments and output.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"
)

var library, target, pki, replica, namespace, prefix = os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5], os.Args[6]

const deadline = 2 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func keyPair(name string) tls.Certificate {
	return must(tls.LoadX509KeyPair(pki+"/"+name+".crt", pki+"/"+name+".key"))
}

func main() {
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{keyPair("admin")}}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(pki + "/ca.crt")))
	start := startGRPC
	if library == "informer" {
		start = startInformer
	}
	create := start(config)
	for number := 0; ; number++ {
		name := fmt.Sprint(prefix, "-", number)
		if err := create(name); err != nil {
			fmt.Println("failed", err)
		} else {
			fmt.Println("wrote", name)
		}
		time.Sleep(200 * time.Millisecond)
	}
}
