// Reads a history as JSON from standard input, and prints Porcupine's verdict: Ok, Illegal or
// Unknown. The model shares no code with Podling's own checkers.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A register is the state of one key. The zero value means that the key does not exist.
type register struct {
	Value    string
	Revision int64
}

// An operation is what one request did to one key.
type operation struct {
	Key     string
	Call    int64
	Return  *int64    // Nil if there was no response; it may then take effect at any later time.
	Saw     *register // What the key held just before, if the response tells.
	Expects *int64    // The revision that a compare-and-swap requires.
	Wrote   *register // Nil for a read, and for a compare-and-swap that failed.
}

// step returns whether an operation is possible in a state, and the state after it.
func step(state, input, _ any) (bool, any) {
	now, op := state.(register), input.(operation)
	if op.Saw != nil && *op.Saw != now {
		return false, now
	}
	if op.Expects != nil && (*op.Expects == now.Revision) != (op.Wrote != nil) {
		return false, now
	}
	if op.Wrote == nil {
		return true, now
	}
	return *op.Wrote == register{} || op.Wrote.Revision > now.Revision, *op.Wrote
}

func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	parts := map[string][]porcupine.Operation{}
	for _, each := range history {
		key := each.Input.(operation).Key
		parts[key] = append(parts[key], each)
	}
	return slices.Collect(maps.Values(parts))
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, op := range operations {
		end := int64(math.MaxInt64)
		if op.Return != nil {
			end = *op.Return
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Call, Return: end})
	}
	model := porcupine.Model{Partition: byKey, Init: func() any { return register{} }, Step: step}
	fmt.Println(porcupine.CheckOperationsTimeout(model, history, 2*time.Minute))
}
