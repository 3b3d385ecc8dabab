package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
)

// A message holds the string fields by their numbers, so that the test needs no generated code.
type message map[protowire.Number]string

type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(from any) (data []byte, _ error) {
	for number, value := range from.(message) {
		data = protowire.AppendString(protowire.AppendTag(data, number, protowire.BytesType), value)
	}
	return data, nil
}

func (codec) Unmarshal(data []byte, into any) error {
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if kind == protowire.BytesType {
			into.(message)[number], _ = protowire.ConsumeString(data[protowire.SizeTag(number):])
		}
		data = data[size:]
	}
	return nil
}

var secretKind = string(must(codec{}.Marshal(message{1: "v1", 2: "Secret"})))

func call(conn *grpc.ClientConn, method string, request message) (message, error) {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	response := message{}
	return response, conn.Invoke(ctx, "/podling.cluster.v1."+method, request, response)
}

func connect(config *tls.Config) *grpc.ClientConn {
	retries := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1}
	retries.MaxDelay = retries.BaseDelay
	for {
		conn := must(grpc.NewClient(target,
			grpc.WithTransportCredentials(credentials.NewTLS(config)),
			grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{})),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: time.Second})))
		if found, _ := call(conn, "Cluster/Status", message{}); found[1] == replica {
			return conn
		}
		conn.Close()
	}
}

func follow(conn *grpc.ClientConn) {
	request := message{1: secretKind, 2: namespace}
	for {
		stream, err := conn.NewStream(context.Background(), &grpc.StreamDesc{ServerStreams: true}, "/podling.cluster.v1.Objects/Watch")
		if err == nil {
			err = stream.SendMsg(request)
		}
		for err == nil {
			event := message{}
			if err = stream.RecvMsg(event); err == nil {
				var secret struct{ Metadata struct{ Name string } }
				err = json.Unmarshal([]byte(event[2]), &secret)
				fmt.Println("saw", secret.Metadata.Name)
				request[5] = event[3]
			}
		}
		if status.Code(err) == codes.OutOfRange {
			request[5] = ""
		} else if status.Code(err) != codes.Unavailable && status.Code(err) != codes.ResourceExhausted {
			panic(err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func startGRPC(config *tls.Config) func(string) error {
	conn := connect(config)
	go follow(conn)
	return func(name string) error {
		secret := fmt.Sprintf(`{"metadata": {"name": %q}}`, name)
		_, err := call(conn, "Objects/Create", message{1: secretKind, 2: namespace, 3: secret})
		return err
	}
}
