// Command reminderprogram is a program with a handler module, a schedule, timers and a flow, which holon's own program lacks.
package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/systemtest/testdata/reminder"
	"holon/cmd/systemtest/testdata/trip"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
)

func main() {
	os.Exit(cmd.Program{Name: "holon", Modules: []modules.Module{gatewayfx.Module(), reminder.Module(), trip.Module()}}.Main())
}
