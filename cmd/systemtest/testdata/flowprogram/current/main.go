// Command current runs package flowprogram with the current source of holon. The variables FLOW_VERSION and FLOW_CHANGE select a later
// release of the program.
package main

import (
	"os"
	"strconv"
	"strings"

	"holon/cmd"
	"holon/cmd/systemtest/testdata/flowprogram"
	"holon/modules/storage/steps"
)

const programVersion = "0.1.0-dev"

func main() { os.Exit(selectedProgram().Main()) }

func selectedProgram() cmd.Program {
	flow := flowprogram.Flow
	flow.Version, _ = strconv.Atoi(os.Getenv("FLOW_VERSION")) // 0 without the variable
	change := os.Getenv("FLOW_CHANGE")
	if change == "remove the note" {
		return programWithoutNote(flow)
	}
	return flowprogram.ProgramWith(programVersion, flow, func(r *steps.Run, in flowprogram.Input) error {
		switch change {
		case "rename a step":
			in.Script = strings.Replace(in.Script, "item1 ", "first ", 1)
		case "add a step":
			in.Script += " close"
		}
		return flowprogram.RunScript(r, in)
	})
}

func programWithoutNote(original steps.Flow[flowprogram.Input]) cmd.Program {
	type input struct {
		Key    string `json:"key"`
		Script string `json:"script"`
	}
	flow := steps.Flow[input]{Name: original.Name, Version: original.Version, Key: func(in input) string { return in.Key }}
	return flowprogram.ProgramWith(programVersion, flow, func(r *steps.Run, in input) error {
		return flowprogram.RunScript(r, flowprogram.Input{Key: in.Key, Script: in.Script})
	})
}
