package proxy

import (
	"time"

	"holon/modules/gateway"
	"holon/transport/balance"
)

// Instances returns what is known of each instance.
func (s *Service) Instances() []gateway.Instance {
	now, m := time.Now(), s.members.Load()
	out := s.ownInstance()
	for _, v := range m.versions {
		for _, st := range v.Set.States() {
			out = append(out, gateway.Instance{Address: m.address(st.Instance), Version: v.Version, Weight: v.Weight, Last: st.Instance.Draining, Away: st.Away,
				Pulled: m.guard.Pulled(v.Version), InFlight: st.InFlight, Failures: st.Failures, Breaker: breakerOf(st, now), Until: st.Until})
		}
	}
	return out
}

// address is where an instance is, as far as it is still among the members.
func (m *members) address(in balance.Instance) string {
	if at := m.at[in.ID]; at != nil {
		return at.String()
	}
	return in.Addr
}

func breakerOf(s balance.State, now time.Time) gateway.Breaker {
	switch {
	case s.Until.IsZero():
		return gateway.Closed
	case now.Before(s.Until):
		return gateway.Open
	default:
		return gateway.HalfOpen
	}
}
