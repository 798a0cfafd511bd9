package events_test

import (
	"holon/modules/storage/eventlog"
	"holon/transport/events/internal/model"
)

// If the real store lacked a method, the constructors would silently adapt it, and it would lose a feature.
var _ model.FullStore = (*eventlog.Log)(nil)
