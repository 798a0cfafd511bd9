package main

import (
	"holon/cmd"
	"holon/modules/broker"
	"holon/modules/broker/webhook"

	"grants/modules/audit"
	"grants/modules/bank"
	"grants/release"
)

// extendedProgram is the example product with the modules and webhooks that the test adds.
func extendedProgram() cmd.Program {
	all := append(allModules(), bank.Module())
	all = append(all, audit.Modules()...)
	return cmd.Program{Name: "grants", Version: release.Version(), Modules: all, Brokers: []broker.Kind{webhook.Kind()}}
}
