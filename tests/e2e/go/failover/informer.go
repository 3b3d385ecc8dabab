package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

func startInformer(config *tls.Config) func(string) error {
	var hasBegun atomic.Bool
	wanted := keyPair(replica).Leaf
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		for {
			conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, network, address)
			if err != nil || hasBegun.Load() || conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(wanted) {
				return conn, err
			}
			conn.Close()
		}
	}
	timeout := must(time.ParseDuration(os.Getenv("CLIENT_TIMEOUT")))
	client := dynamic.NewForConfigOrDie(&rest.Config{Host: target, Timeout: timeout, Transport: &http.Transport{DialTLSContext: dial}})
	secrets := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "secrets"}).Namespace(namespace)
	informer := cache.NewSharedInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options meta.ListOptions) (runtime.Object, error) {
			return secrets.List(ctx, options)
		},
		WatchFuncWithContext: secrets.Watch,
	}, &unstructured.Unstructured{}, 0)
	must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: func(added any) {
		fmt.Println("saw", added.(meta.Object).GetName())
	}}))
	go informer.Run(nil)
	cache.WaitForCacheSync(nil, informer.HasSynced)
	return func(name string) error {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		defer cancel()
		secret := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Secret"}}
		secret.SetName(name)
		_, err := secrets.Create(ctx, secret, meta.CreateOptions{})
		hasBegun.CompareAndSwap(false, err == nil)
		return err
	}
}
