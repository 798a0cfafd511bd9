package ondemand

import (
	"testing"

	"holon/cluster/runtime/clustertest"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }
