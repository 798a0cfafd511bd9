package limit

import "strconv"

// PriorityClass is the priority of a request under overload.
type PriorityClass uint8

// The priorities of requests under overload, most important first.
const (
	// Critical is for requests that keep the system running and observable, such as health checks and administration.
	Critical PriorityClass = iota
	// Write is the priority of authenticated requests that change data and have an idempotency key.
	Write
	// Read is the priority of authenticated requests that only read, or that have no idempotency key.
	Read
	// Anonymous is for requests without credentials.
	Anonymous

	// Classes is the number of priority classes, for sizing arrays.
	Classes = 4
)

// String returns the name of the class in metrics: "critical", "write", "read" or "anonymous".
func (c PriorityClass) String() string {
	if c >= Classes {
		return "class " + strconv.Itoa(int(c))
	}
	return [Classes]string{Critical: "critical", Write: "write", Read: "read", Anonymous: "anonymous"}[c]
}

// validOrLowest returns c, or the lowest priority, Anonymous, if c is out of range.
func (c PriorityClass) validOrLowest() PriorityClass { return min(c, Anonymous) }
