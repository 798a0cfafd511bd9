package balance_test

import (
	"testing"

	"holon/transport/runtime/peers/balance"
)

func BenchmarkPick(b *testing.B) {
	s := balance.NewSet(balance.Params{Factory: factory})
	s.Update([]string{readyAt("a"), readyAt("b"), readyAt("c")})
	b.ReportAllocs()
	for b.Loop() {
		s.Pick(true, nil).Done(balance.Worked)
	}
}
