package events_test

import (
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

// If the real store lacked a method, the constructors would silently adapt it, and it would lose a feature.
var _ model.FullStore = (*eventlog.Log)(nil)
