package tenancy

import "strconv"

// LogKey is the name of the log attribute with a tenant's ID.
const LogKey = "tenant"

// LogAttrs returns the attributes of a log entry about a stored key: attrs, followed by the key's tenant if it has one.
func LogAttrs(stored string, attrs ...any) []any {
	if _, t := Split(stored); t.ID != "" {
		return append(attrs, LogKey, t.ID)
	}
	return attrs
}

// Quote formats a stored key for an operator, as in: "1001" of the tenant acme.
func Quote(stored string) string {
	key, t := Split(stored)
	if t.ID == "" {
		return strconv.Quote(key)
	}
	return strconv.Quote(key) + " of the tenant " + t.ID
}
