package inspect

import (
	"testing"

	"holon/cluster/runtime/clustertest"
	"holon/cmd/internal/program/programtest"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }

// testProgram is the program that the tests run.
var testProgram = programtest.BuiltInProgram()
