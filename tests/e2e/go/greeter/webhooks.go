package main

import (
	"context"
	"errors"
	"net"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/conversion"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// addressV1 is the stored version of an Address, and the hub of its conversions.
type addressV1 struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Host              string `json:"host"`
	Port              string `json:"port,omitempty"`
}

// addressV2 has the host and the port in one field.
type addressV2 struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	HostPort          string `json:"hostPort"`
}

func (a *addressV1) DeepCopyObject() runtime.Object {
	return &addressV1{a.TypeMeta, *a.ObjectMeta.DeepCopy(), a.Host, a.Port}
}

func (a *addressV2) DeepCopyObject() runtime.Object {
	return &addressV2{a.TypeMeta, *a.ObjectMeta.DeepCopy(), a.HostPort}
}

func (*addressV1) Hub() {}

func (a *addressV2) ConvertTo(hub conversion.Hub) (err error) {
	to := hub.(*addressV1)
	to.ObjectMeta = a.ObjectMeta
	to.Host, to.Port, err = net.SplitHostPort(a.HostPort)
	return err
}

func (a *addressV2) ConvertFrom(hub conversion.Hub) error {
	from := hub.(*addressV1)
	a.ObjectMeta, a.HostPort = from.ObjectMeta, net.JoinHostPort(from.Host, from.Port)
	return nil
}

// addressRules defaults the port of a new Address, and keeps its host from changing.
type addressRules struct{}

func (addressRules) Default(_ context.Context, a *addressV1) error {
	if a.CreationTimestamp.IsZero() && a.Port == "" {
		a.Port = "443"
	}
	return nil
}

func (addressRules) ValidateCreate(context.Context, *addressV1) (admission.Warnings, error) {
	return admission.Warnings{"an Address is for good"}, nil
}

func (addressRules) ValidateUpdate(_ context.Context, old, a *addressV1) (admission.Warnings, error) {
	if old.Host != a.Host {
		return nil, errors.New("the host cannot change")
	}
	return nil, nil
}

func (addressRules) ValidateDelete(context.Context, *addressV1) (admission.Warnings, error) {
	return nil, errors.New("an Address is for good")
}

// serveWebhooks adds the webhooks of Addresses.
func serveWebhooks(manager ctrl.Manager) error {
	for version, object := range map[string]runtime.Object{"v1": &addressV1{}, "v2": &addressV2{}} {
		kind := schema.GroupVersionKind{Group: greetings.Group, Version: version, Kind: "Address"}
		manager.GetScheme().AddKnownTypeWithName(kind, object)
	}
	return ctrl.NewWebhookManagedBy(manager, &addressV1{}).
		WithDefaulter(addressRules{}).WithValidator(addressRules{}).Complete()
}

// webhookServer listens on loopback, with tls.crt and tls.key from a directory.
func webhookServer(directory, port string) (webhook.Server, error) {
	number, err := strconv.Atoi(port)
	return webhook.NewServer(webhook.Options{Host: "127.0.0.1", Port: number, CertDir: directory}), err
}
