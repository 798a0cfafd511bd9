package booking_test

import (
	"testing"

	"go.uber.org/goleak"

	"holon/docs/examples/recipes/internal/booking"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func allModules() []modules.Module {
	return []modules.Module{gatewayfx.Module(), userfx.Module().Allow(user.Get, "booking"), booking.Module()}
}
