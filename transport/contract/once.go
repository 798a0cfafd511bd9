package contract

import (
	"crypto/sha256"
	"fmt"
)

// Once is an idempotency key. A client sends a key so that its request takes effect at most once, however often it is retried. Keys
// are separate for each user and each operation. The zero value means that the request has no key.
type Once struct {
	// Key is the value that the client has chosen, of 1 to [MaxOnceKey] bytes. It is empty if the client sent none.
	Key string `json:"key,omitempty"`
	// Fingerprint is a SHA-256 hash of the request's path and raw body. A key that returns with another fingerprint is refused.
	// Code that makes its own key can leave it empty, because holon also compares the requests of calls.
	Fingerprint []byte `json:"fingerprint,omitempty"`
}

// For returns the key for one part of the work, such as a line of a cart. Use it to call the same operation several times for one
// request. The part must have the same name in each repeat. If o has no key, neither has the result.
func (o Once) For(part string) Once {
	if o.Key != "" { // 48 characters and 32 digits stay within MaxOnceKey
		o.Key = fmt.Sprintf("%.48s%.16x", o.Key+"/", sha256.Sum256([]byte(o.Key+"\x00"+part)))
	}
	return o
}

// MaxOnceKey is the maximum length of an idempotency key, in bytes.
const MaxOnceKey = 255
