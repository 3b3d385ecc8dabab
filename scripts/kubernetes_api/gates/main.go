// Command gates prints the stage and the default of each of Kubernetes' feature gates as JSON.
package main

import (
	"cmp"
	"encoding/json"
	"log"
	"os"

	"k8s.io/apiserver/pkg/util/feature"
	_ "k8s.io/kubernetes/pkg/features" // It registers the gates.
)

func main() {
	gates := map[string]string{}
	for name, spec := range feature.DefaultMutableFeatureGate.GetAll() {
		state := "off"
		if spec.Default {
			state = "on"
		}
		if spec.LockToDefault {
			state += ", locked"
		}
		gates[string(name)] = cmp.Or(string(spec.PreRelease), "GA") + ", " + state
	}
	if err := json.NewEncoder(os.Stdout).Encode(gates); err != nil {
		log.Fatal(err)
	}
}
