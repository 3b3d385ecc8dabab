// The Go client. The Python package above describes its arguments and output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "client/clusterpb"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	_ "google.golang.org/grpc/health" // Without this, healthCheckConfig has no effect.
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
)

var (
	mode, addresses, folder, namespace, number = os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]

	ctx        = context.Background()
	configMap  = &pb.Kind{ApiVersion: "v1", Kind: "ConfigMap"}
	deployment = &pb.Kind{ApiVersion: "apps/v1", Kind: "Deployment"}
	note       = &pb.CreateRequest{Kind: configMap, Namespace: namespace,
		Object: []byte(`{"metadata": {"generateName": "note-", "labels": {"note": ""}}}`)}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func read(name string) []byte { return must(os.ReadFile(folder + "/" + name)) }

func decode(data []byte) (object struct {
	Metadata struct{ Name string }
	Status   struct {
		AvailableReplicas int
		UserInfo          struct{ Username string }
	}
}) {
	must(0, json.Unmarshal(data, &object))
	return object
}

func connect(user string) *grpc.ClientConn {
	config := &tls.Config{ServerName: "kubernetes", RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(read("ca.crt"))
	if user != "" {
		config.Certificates = append(config.Certificates, must(tls.X509KeyPair(read(user+".crt"), read(user+".key"))))
	}
	var state resolver.State
	for address := range strings.SplitSeq(addresses, ",") {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	replicas := manual.NewBuilderWithScheme("podling")
	replicas.InitialState(state)
	retries := backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second}
	return must(grpc.NewClient("podling:///kubernetes",
		grpc.WithResolvers(replicas),
		grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}`),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: 10 * time.Second})))
}

func rollOut(objects pb.ObjectsClient, wanted int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := must(objects.Watch(ctx, &pb.WatchRequest{Kind: deployment, Namespace: namespace}))
	for decode(must(watch.Recv()).Object).Status.AvailableReplicas != wanted {
	}
	fmt.Println("rollout", wanted)
}

func deploy(objects pb.ObjectsClient, pods pb.PodsClient) {
	for range 2 {
		first := must(objects.Apply(ctx, &pb.ApplyRequest{Manifests: string(read("app.yaml")), Namespace: namespace})).Objects[0]
		fmt.Printf("apply %s created=%t\n", first.Kind.Kind, first.Created)
	}
	rollOut(objects, 1)
	must(objects.Patch(ctx, &pb.PatchRequest{Kind: deployment, Namespace: namespace, Name: "web",
		Subresource: "scale", Patch: []byte(`{"spec": {"replicas": 2}}`)}))
	rollOut(objects, 2)
	listed := must(objects.List(ctx, &pb.ListRequest{Kind: &pb.Kind{ApiVersion: "v1", Kind: "Pod"}, Namespace: namespace}))
	name := decode(listed.Objects[0]).Metadata.Name
	log := must(pods.Logs(ctx, &pb.LogsRequest{Namespace: namespace, Name: name, Follow: true}))
	fmt.Printf("logs %s", must(log.Recv()).Data)

	exec := must(pods.Exec(ctx))
	start := &pb.ExecStart{Namespace: namespace, Name: name, Command: []string{"sh", "-c", "read word; echo $word back; exit 3"}}
	must(0, exec.Send(&pb.ExecRequest{Content: &pb.ExecRequest_Start{Start: start}}))
	must(0, exec.Send(&pb.ExecRequest{Content: &pb.ExecRequest_Stdin{Stdin: []byte("hello\n")}}))
	must(0, exec.CloseSend())
	output, last := "", must(exec.Recv())
	for ; last.GetStdout() != nil; last = must(exec.Recv()) {
		output += string(last.GetStdout())
	}
	fmt.Println("exec", strings.TrimSpace(output), last.GetExitCode())
}

func signIn() {
	withToken := metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+string(read("token")))
	kind := &pb.Kind{ApiVersion: "authentication.k8s.io/v1", Kind: "SelfSubjectReview"}
	review := must(pb.NewObjectsClient(connect("")).Create(withToken, &pb.CreateRequest{Kind: kind, Object: []byte("{}")}))
	fmt.Println("token", decode(review.Object).Status.UserInfo.Username)
	reader := pb.NewObjectsClient(connect("reader"))
	must(reader.List(ctx, &pb.ListRequest{Kind: configMap, Namespace: namespace}))
	if _, err := reader.Create(ctx, note); status.Code(err) == codes.PermissionDenied {
		fmt.Println("reader may list, and may not create")
	}
}

func tasks(objects pb.ObjectsClient, pods pb.PodsClient) {
	var names []string
	for range 5 {
		names = append(names, decode(must(objects.Create(ctx, note)).Object).Metadata.Name)
	}
	fmt.Println("create", len(names))
	deploy(objects, pods)
	for _, each := range must(objects.Kinds(ctx, &pb.KindsRequest{})).Kinds {
		if each.Kind.Kind == "Deployment" {
			fmt.Println("kinds", each.Resource)
		}
	}
	signIn()
	request, sizes := &pb.ListRequest{Kind: configMap, Namespace: namespace, LabelSelector: "note", Limit: 2}, ""
	for sizes == "" || request.ContinueToken != "" {
		page := must(objects.List(ctx, request))
		request.ContinueToken, sizes = page.ContinueToken, sizes+" "+strconv.Itoa(len(page.Objects))
	}
	fmt.Println("pages" + sizes)
	var burst sync.WaitGroup
	for range must(strconv.Atoi(number)) {
		burst.Go(func() { must(objects.Get(ctx, &pb.GetRequest{Kind: configMap, Namespace: namespace, Name: names[0]})) })
	}
	burst.Wait()
	fmt.Println("burst", number)
	_, err := objects.Get(ctx, &pb.GetRequest{Kind: configMap, Namespace: namespace, Name: "missing"})
	info := status.Convert(err).Details()[0].(*errdetails.ErrorInfo)
	fmt.Println("details", info.Reason, info.Domain, info.Metadata["name"])
}

func write(objects pb.ObjectsClient) {
	for range time.Tick(200 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		if _, err := objects.Create(ctx, note); err == nil {
			fmt.Println("wrote")
		} else {
			fmt.Println("failed", status.Code(err))
		}
		cancel()
	}
}

func main() {
	if conn := connect("admin"); mode == "tasks" {
		tasks(pb.NewObjectsClient(conn), pb.NewPodsClient(conn))
	} else {
		write(pb.NewObjectsClient(conn))
	}
}
