package inspect

import (
	"testing"

	"holon/cluster/clustertest"
	"holon/cmd/internal/program/programtest"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }

// tested is the program that the tests run.
var tested = programtest.Holon()
