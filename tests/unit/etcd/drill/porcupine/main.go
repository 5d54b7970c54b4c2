// Checks single-register histories with Porcupine. Each input line is a JSON array of operations.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Op       string
	Ok       bool
	Value    int
	Expected int
	Start    float64
	End      float64
}

// The value that represents an absent key.
const absent = -2

// Porcupine needs integer times, so each unit of time is split into this many ticks.
const ticksPerUnit = 1e6

var register = porcupine.Model{
	Init: func() interface{} { return absent },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		current, op := state.(int), input.(operation)
		switch {
		case op.Op == "read":
			return current == op.Value, current
		case op.Op == "write":
			return true, op.Value
		case op.Ok:
			return current == op.Expected, op.Value
		default:
			return current != op.Expected, current
		}
	},
}

func check(operations []operation) porcupine.CheckResult {
	var history []porcupine.Operation
	for _, op := range operations {
		history = append(history, porcupine.Operation{
			Input: op, Call: int64(op.Start * ticksPerUnit), Return: int64(op.End * ticksPerUnit),
		})
	}
	return porcupine.CheckOperationsTimeout(register, history, time.Minute)
}

func main() {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		var operations []operation
		if err := json.Unmarshal(lines.Bytes(), &operations); err != nil {
			panic(err)
		}
		fmt.Println(check(operations))
	}
}
