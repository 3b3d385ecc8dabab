// An operator as controller-runtime's users write them: it answers each Greeting with a ConfigMap.
// `greeter NAMESPACE CERTIFICATES PORT` also serves the webhooks of Addresses.
package main

import (
	"context"
	"os"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	applycore "k8s.io/client-go/applyconfigurations/core/v1"
	applymeta "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

const finalizer = "test.podling.dev/farewell"

var greetings = schema.GroupVersionKind{Group: "test.podling.dev", Version: "v1", Kind: "Greeting"}

type reconciler struct {
	client.Client
	recorder events.EventRecorder
}

func greeting() *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	object.SetGroupVersionKind(greetings)
	return object
}

func (r *reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	object := greeting()
	if err := r.Get(ctx, request.NamespacedName, object); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if !object.GetDeletionTimestamp().IsZero() {
		return ctrl.Result{}, r.sayFarewell(ctx, object)
	}
	if controllerutil.AddFinalizer(object, finalizer) {
		if err := r.Update(ctx, object); err != nil {
			return ctrl.Result{}, err
		}
	}
	name, _, _ := unstructured.NestedString(object.Object, "spec", "name")
	if err := r.applyAnswer(ctx, object, "Hello, "+name); err != nil {
		return ctrl.Result{}, err
	}
	before := object.DeepCopy()
	if err := unstructured.SetNestedField(object.Object, "Hello, "+name, "status", "answer"); err != nil {
		return ctrl.Result{}, err
	}
	r.recorder.Eventf(object, nil, corev1.EventTypeNormal, "Greeted", "Greet", "greeted %s", name)
	return ctrl.Result{}, r.Status().Patch(ctx, object, client.MergeFrom(before))
}

// applyAnswer writes the ConfigMap by server-side apply; it goes with its Greeting.
func (r *reconciler) applyAnswer(ctx context.Context, owner *unstructured.Unstructured, text string) error {
	reference := applymeta.OwnerReference().
		WithAPIVersion(owner.GetAPIVersion()).WithKind(owner.GetKind()).
		WithName(owner.GetName()).WithUID(owner.GetUID()).WithController(true)
	answer := applycore.ConfigMap(owner.GetName(), owner.GetNamespace()).
		WithOwnerReferences(reference).WithData(map[string]string{"text": text})
	return r.Apply(ctx, answer, client.FieldOwner("greeter"), client.ForceOwnership)
}

// sayFarewell leaves a ConfigMap behind, written as a typed client does, and lets the Greeting go.
func (r *reconciler) sayFarewell(ctx context.Context, object *unstructured.Unstructured) error {
	farewell := &corev1.ConfigMap{}
	farewell.Name, farewell.Namespace = object.GetName()+"-farewell", object.GetNamespace()
	if err := r.Create(ctx, farewell); client.IgnoreAlreadyExists(err) != nil {
		return err
	}
	controllerutil.RemoveFinalizer(object, finalizer)
	return r.Update(ctx, object)
}

func main() {
	ctrl.SetLogger(zap.New())
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		ctrl.Log.Error(err, "ended")
		os.Exit(1)
	}
}

func run(namespace string, serving []string) (err error) {
	options := ctrl.Options{
		LeaderElection:          true,
		LeaderElectionID:        "greeter",
		LeaderElectionNamespace: namespace,
		Metrics:                 server.Options{BindAddress: "0"},
	}
	if len(serving) > 0 {
		if options.WebhookServer, err = webhookServer(serving[0], serving[1]); err != nil {
			return err
		}
	}
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), options)
	if err == nil && len(serving) > 0 {
		err = serveWebhooks(manager)
	}
	if err != nil {
		return err
	}
	r := &reconciler{manager.GetClient(), manager.GetEventRecorder("greeter")}
	err = ctrl.NewControllerManagedBy(manager).For(greeting()).Owns(&corev1.ConfigMap{}).Complete(r)
	if err != nil {
		return err
	}
	return manager.Start(ctrl.SetupSignalHandler())
}
