package core

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/argon2"
)

// The cost of a hash: the second of OWASP's equivalent argon2id settings (19 MiB, 2 passes, 1 lane).
const (
	hashMemory  = 19 << 10 // KiB
	hashPasses  = 2
	hashThreads = 1
	saltLength  = 16
	hashLength  = 32
)

// cheapHashes makes new hashes use almost no memory and time if it is not empty. No code assigns it, so no flag, setting or
// environment variable can: the Makefile sets it with the linker's -X, and only for test binaries.
var cheapHashes string

// newHashMemory returns the memory, in KiB, that a new hash takes.
func newHashMemory() uint32 {
	if cheapHashes != "" {
		return 8 // the least that argon2 allows
	}
	return hashMemory
}

// waitersPerHash is how many may wait for a hash per one being made; more are told to come back, because by the time it is
// their turn their deadline has passed.
const waitersPerHash = 32

// hasher bounds how many hashes are made at once: each takes memory and a core, and signing in must not starve
// everything else.
type hasher struct {
	semaphore *fairSemaphore
	memory    uint32 // KiB for each new hash
	// dummyHash is the hash of no password, checked in place of an unknown account's. It is random: making one would be a third of all the
	// work of a start.
	dummyHash string
}

func newHasher(concurrency int, memory uint32, now func() time.Time) (*hasher, error) {
	if concurrency < 1 {
		return nil, fmt.Errorf("the number of concurrent password hashes must be 1 or more, not %d", concurrency)
	}
	h := &hasher{semaphore: newFairSemaphore(concurrency, concurrency*waitersPerHash, now), memory: memory}
	h.dummyHash = h.encode(randomBytes(saltLength), randomBytes(hashLength))
	return h, nil
}

// hash returns the password's hash in the PHC string format. who is the one who wants it.
func (h *hasher) hash(ctx context.Context, password string, requester requester) (phc string, err error) {
	err = h.runLimited(ctx, func() {
		salt := randomBytes(saltLength)
		phc = h.encode(salt, argon2.IDKey([]byte(password), salt, hashPasses, h.memory, hashThreads, hashLength))
	}, requester)
	return phc, err
}

// matches tells whether the password is the one that was hashed. An empty hash, of an account that does not exist,
// takes as long as any other and never matches.
func (h *hasher) matches(ctx context.Context, password, phc string, requester requester) (ok bool, err error) {
	waitErr := h.runLimited(ctx, func() { ok, err = comparePassword(password, cmp.Or(phc, h.dummyHash)) }, requester)
	return ok && phc != "", errors.Join(waitErr, err)
}

func (h *hasher) runLimited(ctx context.Context, work func(), requester requester) error {
	if err := h.semaphore.acquire(ctx, requester); err != nil {
		return err
	}
	defer h.semaphore.release()
	work()
	return nil
}

// encode returns a hash with the hasher's cost in the PHC string format.
func (h *hasher) encode(salt, sum []byte) string {
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, h.memory, hashPasses, hashThreads,
		base64.RawStdEncoding.EncodeToString(salt), base64.RawStdEncoding.EncodeToString(sum))
}

// comparePassword checks a password against a hash of any cost, so that the cost may be raised later.
func comparePassword(password, phc string) (bool, error) {
	var version int
	var memory, passes uint32
	var threads uint8
	parts := strings.Split(phc, "$")
	if len(parts) != 6 || parts[1] != "argon2id" {
		return false, errors.New("a stored password hash is not an argon2id hash")
	}
	_, costErr := fmt.Sscanf(parts[2]+" "+parts[3], "v=%d m=%d,t=%d,p=%d", &version, &memory, &passes, &threads)
	salt, saltErr := base64.RawStdEncoding.DecodeString(parts[4])
	want, sumErr := base64.RawStdEncoding.DecodeString(parts[5])
	if err := cmp.Or(costErr, saltErr, sumErr); err != nil {
		return false, fmt.Errorf("read a stored password hash: %w", err)
	}
	if version != argon2.Version || passes < 1 || threads < 1 || len(want) < hashLength/2 {
		// A row that was damaged must not match by being short: nothing equals nothing.
		return false, errors.New("a stored password hash has an unsupported version or invalid parameters")
	}
	got := argon2.IDKey([]byte(password), salt, passes, memory, threads, uint32(len(want)))
	return subtle.ConstantTimeCompare(got, want) == 1, nil
}
