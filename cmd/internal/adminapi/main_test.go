package adminapi

import (
	"testing"

	"holon/cluster/clustertest"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }

// tested is the program that the tests run.
var tested = program.Program{Name: "holon", Version: "0.1.0-dev", Modules: []modules.Module{
	gatewayfx.Module(), orderfx.Module(), registryfx.Module(), userfx.Module(),
}}
