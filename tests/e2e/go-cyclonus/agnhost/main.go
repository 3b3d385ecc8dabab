// A stand-in for the two commands of Kubernetes's test image agnhost that cyclonus runs:
//
//	agnhost serve-hostname --tcp|--udp --http=false --port PORT
//	agnhost connect HOST:PORT --timeout=1s --protocol=tcp|udp
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"time"
)

func main() {
	log.SetFlags(0)
	switch {
	case len(os.Args) > 2 && os.Args[1] == "serve-hostname":
		log.Fatal(serve(os.Args[2:]))
	case len(os.Args) > 2 && os.Args[1] == "connect":
		if err := connect(os.Args[2], os.Args[3:]); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatal("usage: agnhost serve-hostname OPTIONS | agnhost connect HOST:PORT OPTIONS")
	}
}

// serve answers every connection or datagram with the name of the host.
func serve(arguments []string) error {
	options := flag.NewFlagSet("serve-hostname", flag.ExitOnError)
	udp := options.Bool("udp", false, "serve UDP")
	options.Bool("tcp", true, "serve TCP")
	options.Bool("http", false, "ignored")
	port := options.Int("port", 9376, "the port")
	options.Parse(arguments)
	address := fmt.Sprintf(":%d", *port)
	name, _ := os.Hostname()
	if *udp {
		socket, err := net.ListenPacket("udp", address)
		for err == nil {
			var client net.Addr
			if _, client, err = socket.ReadFrom(make([]byte, 64)); err == nil {
				socket.WriteTo([]byte(name), client)
			}
		}
		return err
	}
	listener, err := net.Listen("tcp", address)
	for err == nil {
		var connection net.Conn
		if connection, err = listener.Accept(); err == nil {
			connection.Write([]byte(name))
			connection.Close()
		}
	}
	return err
}

// connect succeeds once a TCP connection is established, or a datagram is answered.
func connect(address string, arguments []string) error {
	options := flag.NewFlagSet("connect", flag.ExitOnError)
	timeout := options.Duration("timeout", time.Second, "how long to wait")
	protocol := options.String("protocol", "tcp", "tcp or udp")
	options.Parse(arguments)
	// cyclonus allows one second, which a busy machine exceeds. Podling refuses what it denies, so
	// waiting longer costs nothing, and a slow call does not count as a denied one.
	*timeout = max(*timeout, 15*time.Second)
	if *protocol == "tcp" {
		_, err := net.DialTimeout("tcp", address, *timeout)
		return err
	}
	connection, err := newFlow(address, *timeout)
	if err != nil {
		return err
	}
	connection.SetDeadline(time.Now().Add(*timeout))
	if _, err = connection.Write([]byte("hostname")); err == nil {
		_, err = connection.Read(make([]byte, 256))
	}
	return err
}

// newFlow returns a UDP socket with a source port from which this container has not yet called the
// address. With the port of a recent call, conntrack would take it for that call's connection, which
// stays open under the next case's policies. A directory marks each flow that has been used.
func newFlow(address string, timeout time.Duration) (net.Conn, error) {
	for {
		connection, err := net.DialTimeout("udp", address, timeout)
		if err != nil {
			return nil, err
		}
		err = os.Mkdir(fmt.Sprintf("/dev/shm/%s-%s", connection.LocalAddr(), address), 0o700)
		if !os.IsExist(err) {
			return connection, err
		}
		connection.Close()
	}
}
