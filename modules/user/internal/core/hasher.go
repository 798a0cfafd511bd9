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

// These are the argon2id parameters for new password hashes: 19 MiB, 2 passes and 1 thread. They are one of the settings that OWASP
// recommends.
const (
	hashMemory  = 19 << 10 // KiB
	hashPasses  = 2
	hashThreads = 1
	saltLength  = 16
	hashLength  = 32
)

// cheapHashes, if not empty, makes new hashes use almost no memory and time. No code assigns it, so no flag, setting or environment
// variable can weaken hashes. The Makefile sets it with the linker's -X, and only for test binaries.
var cheapHashes string

// hashMemoryKiB returns the memory, in KiB, that a new hash takes.
func hashMemoryKiB() uint32 {
	if cheapHashes != "" {
		return 8 // the minimum that argon2 allows
	}
	return hashMemory
}

// waitersPerHash is how many requests may wait for each concurrent hash. Further requests are rejected, because their deadline would
// pass before they are served.
const waitersPerHash = 32

// passwordHasher hashes and compares passwords, and limits how many hashes run at once. Each hash takes memory and a CPU core, and
// sign-ins must not starve all other work.
type passwordHasher struct {
	semaphore *fairSemaphore
	memory    uint32 // KiB for each new hash
	// dummyHash makes a sign-in to a missing account take as long as any other: the password is compared with this hash, which never
	// matches. It consists of random bytes, because computing a real hash would be a third of all the work at startup.
	dummyHash string
}

func newPasswordHasher(concurrency int, memory uint32, now func() time.Time) (*passwordHasher, error) {
	if concurrency < 1 {
		return nil, fmt.Errorf("the number of concurrent password hashes must be 1 or more, not %d", concurrency)
	}
	h := &passwordHasher{semaphore: newFairSemaphore(concurrency, concurrency*waitersPerHash, now), memory: memory}
	h.dummyHash = h.encodePHCString(randomBytes(saltLength), randomBytes(hashLength))
	return h, nil
}

// hash returns the password's hash in the PHC string format. It waits while too many hashes run.
func (h *passwordHasher) hash(ctx context.Context, password string, requester semaphoreRequester) (encodedHash string, err error) {
	err = h.runWithConcurrencyLimit(ctx, func() {
		salt := randomBytes(saltLength)
		encodedHash = h.encodePHCString(salt, argon2.IDKey([]byte(password), salt, hashPasses, h.memory, hashThreads, hashLength))
	}, requester)
	return encodedHash, err
}

// passwordMatches reports whether the password has the hash storedHash. For an account that does not exist, storedHash is empty: the
// call then takes as long as any other, and returns false.
func (h *passwordHasher) passwordMatches(ctx context.Context, password, storedHash string, requester semaphoreRequester) (isMatch bool, err error) {
	waitErr := h.runWithConcurrencyLimit(ctx, func() { isMatch, err = comparePassword(password, cmp.Or(storedHash, h.dummyHash)) }, requester)
	return isMatch && storedHash != "", errors.Join(waitErr, err)
}

// runWithConcurrencyLimit runs work, but first waits while the maximum number of hashes is running.
func (h *passwordHasher) runWithConcurrencyLimit(ctx context.Context, work func(), requester semaphoreRequester) error {
	if err := h.semaphore.acquire(ctx, requester); err != nil {
		return err
	}
	defer h.semaphore.release()
	work()
	return nil
}

// encodePHCString formats a salt and an argon2id digest as a PHC string, the standard text form of a password hash. The string
// includes the hasher's parameters.
func (h *passwordHasher) encodePHCString(salt, digest []byte) string {
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, h.memory, hashPasses, hashThreads,
		base64.RawStdEncoding.EncodeToString(salt), base64.RawStdEncoding.EncodeToString(digest))
}

// comparePassword checks a password against a hash. It reads the parameters from the hash, so that old hashes still work after the
// cost is raised.
func comparePassword(password, storedHash string) (bool, error) {
	var version int
	var memory, passes uint32
	var threads uint8
	parts := strings.Split(storedHash, "$")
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
		// Reject a damaged hash. In particular, a hash with an empty digest would otherwise match every password.
		return false, errors.New("a stored password hash has an unsupported version or invalid parameters")
	}
	got := argon2.IDKey([]byte(password), salt, passes, memory, threads, uint32(len(want)))
	return subtle.ConstantTimeCompare(got, want) == 1, nil
}
