package guard

import "holon/modules/gateway/internal/limit"

type Rule struct {
	Policy    limit.Policy
	For       []string
	ByAddress bool
}
