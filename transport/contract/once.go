package contract

// Once is an idempotency key. A client sends a key so that its request takes effect at most once, however often it is retried. Keys
// are separate for each user and each operation. The zero value means that the request has no key.
type Once struct {
	// Key is the value that the client has chosen, of 1 to [MaxOnceKey] bytes. It is empty if the client sent none.
	Key string `json:"key,omitempty"`
	// Fingerprint is a SHA-256 hash of the request's path and raw body. It shows whether two requests with the same key are really the
	// same request.
	Fingerprint []byte `json:"fingerprint,omitempty"`
}

// MaxOnceKey is the maximum length of an idempotency key, in bytes.
const MaxOnceKey = 255
