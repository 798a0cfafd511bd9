package admin

import (
	"holon/modules/gateway"
)

// RouteList is what GET /routes answers and `holon routes ls -o json` prints.
type RouteList struct {
	Items  []gateway.RouteState `json:"items"`
	Crowds []gateway.Crowd      `json:"crowds"`
	// Pulled are the versions that the guards of the gateway's node have pulled.
	Pulled PulledVersions `json:"pulled,omitempty"`
}

// RouteMatch is what GET /routes/match answers. Route is nil where no route to a service or a handler takes the request.
type RouteMatch struct {
	Route *gateway.RouteState `json:"route"`
}
