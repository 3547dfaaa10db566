// Judges histories of registers with Porcupine (https://github.com/anishathalye/porcupine): prints a line for each key, its
// operations and "Ok", "Illegal" or "Unknown" (too hard to tell in a minute).
package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// Operation is one call of a client; Returned is negative when nobody knows what became of it.
type Operation struct {
	Key      int
	Kind     string
	Called   int64
	Returned int64
	// Value that was read, or is to be written; From is what a swap expects.
	Value int
	From  int
	// Swapped says whether a swap found what it expected.
	Swapped bool
}

var register = porcupine.Model{
	Init: func() interface{} { return 0 },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		operation := input.(Operation)
		switch {
		case operation.Kind == "read":
			return operation.Value == state, state
		case operation.Kind == "write":
			return true, operation.Value
		case operation.Swapped:
			return operation.From == state, operation.Value
		case operation.Returned < 0 && operation.From == state:
			return true, operation.Value
		default:
			return operation.From != state, state
		}
	},
}

func main() {
	var history []Operation
	if err := json.NewDecoder(os.Stdin).Decode(&history); err != nil {
		panic(err)
	}
	keys := map[int][]porcupine.Operation{}
	for i, operation := range history {
		returned := operation.Returned
		if returned < 0 {
			returned = math.MaxInt64
		}
		keys[operation.Key] = append(keys[operation.Key], porcupine.Operation{
			ClientId: i, Input: operation, Call: operation.Called, Return: returned,
		})
	}
	for key, operations := range keys {
		fmt.Println(key, len(operations), porcupine.CheckOperationsTimeout(register, operations, time.Minute))
	}
}
