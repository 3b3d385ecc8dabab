// A client of the standard library that offers only HTTP/2. Its arguments are a CA file and a URL.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newClient() *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP2(true)
	return &http.Client{Transport: transport}
}

func send(client *http.Client, method, path, media string, body io.Reader) *http.Response {
	request := must(http.NewRequest(method, os.Args[2]+path, body))
	request.Header.Set("Authorization", "Bearer admin")
	request.Header.Set("Content-Type", media)
	request.Header.Set("TE", "trailers")
	return must(client.Do(request))
}

func main() {
	const maps, json = "/api/v1/namespaces/default/configmaps", "application/json"
	client := newClient()
	watch := send(client, "GET", maps+"?watch=1&fieldSelector=metadata.name=a", json, nil)
	object := `{"metadata": {"name": "a"}, "data": {"k": "` + strings.Repeat("v", 900_000) + `"}}`
	created := send(client, "POST", maps, json, io.MultiReader(strings.NewReader(object)))
	fmt.Println(created.StatusCode, len(must(io.ReadAll(created.Body))) > 900_000)
	fmt.Println(must(bufio.NewReader(watch.Body).ReadString(','))[1:15])
	watch.Body.Close()
	fmt.Println(send(client, "POST", maps, json, strings.NewReader(object+object+object+object)).StatusCode)
	fmt.Println(send(client, "HEAD", "/version", json, nil).StatusCode)

	// Its handshake is that of grpc-go.
	const status, empty = "/podling.cluster.v1.Cluster/Status", "\x00\x00\x00\x00\x00"
	call := send(newClient(), "POST", status, "application/grpc", strings.NewReader(empty))
	must(io.ReadAll(call.Body))
	fmt.Println("grpc-status", call.Trailer.Get("grpc-status"))
}
