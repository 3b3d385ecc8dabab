// Runs cyclonus's generated cases like `cyclonus generate`, but in its batch mode, which that command
// does not offer: one exec for each pod and probe in place of 36, which is ten times as fast.
package main

import (
	"flag"
	"log"
	"os"
	"strings"

	"github.com/mattfenwick/cyclonus/pkg/connectivity"
	"github.com/mattfenwick/cyclonus/pkg/connectivity/probe"
	"github.com/mattfenwick/cyclonus/pkg/generator"
	"github.com/mattfenwick/cyclonus/pkg/kube"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// Its model lets a policy keep a pod from calling itself, which Kubernetes does not.
const ignoreLoopback = true

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatalf("%+v", err)
	}
	return value
}

func main() {
	destination := flag.String("destination-type", "service-name", "service-name, service-ip or pod-ip")
	tags := flag.String("include", "", "run only the cases with one of these tags, separated by spaces")
	junit := flag.String("junit-results-file", "", "where to write the results")
	flag.Parse()
	mode := must(generator.ParseProbeMode(*destination))

	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	config.QPS = -1
	cluster := &kube.Kubernetes{ClientSet: must(kubernetes.NewForConfig(config)), RestConfig: config}

	namespaces, protocols := []string{"x", "y", "z"}, []v1.Protocol{v1.ProtocolTCP, v1.ProtocolUDP}
	pods := must(probe.NewDefaultResources(
		cluster, namespaces, []string{"a", "b", "c"}, []int{80, 81}, protocols, nil, 180, true, ""))
	judge := connectivity.NewInterpreter(cluster, pods, &connectivity.InterpreterConfig{
		BatchJobs:                        true,
		IgnoreLoopback:                   ignoreLoopback,
		PerturbationWaitSeconds:          1,
		ResetClusterBeforeTestCase:       true,
		VerifyClusterStateBeforeTestCase: true,
	})
	printer := connectivity.Printer{IgnoreLoopback: ignoreLoopback, JunitResultsFile: *junit}

	inBlocks := must(pods.GetPod("z", "c")).IP
	cases := generator.NewTestCaseGenerator(true, inBlocks, namespaces, strings.Fields(*tags), nil)
	for _, each := range cases.GenerateTestCases() {
		for _, step := range each.Steps {
			step.Probe.Mode = mode
		}
		result := judge.ExecuteTestCase(each)
		printer.PrintTestCaseResult(must(result, result.Err))
	}
	printer.PrintSummary()
}
