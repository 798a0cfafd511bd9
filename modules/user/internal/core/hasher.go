package core

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/argon2"
	"golang.org/x/text/unicode/norm"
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
func (h *passwordHasher) hash(ctx context.Context, password string, requester semaphoreRequester) (string, error) {
	return h.hashWithSalt(ctx, password, randomBytes(saltLength), requester)
}

// hashWithSalt hashes the password with composed letters (NFC), because devices differ in how they encode a letter such as ü.
func (h *passwordHasher) hashWithSalt(ctx context.Context, password string, salt []byte, requester semaphoreRequester) (encodedHash string, err error) {
	err = h.runWithConcurrencyLimit(ctx, func() {
		encodedHash = h.encodePHCString(salt, argon2.IDKey([]byte(norm.NFC.String(password)), salt, hashPasses, h.memory, hashThreads, hashLength))
	}, requester)
	return encodedHash, err
}

// isOwnHash reports whether a hash has the algorithm and the cost that this hasher uses.
func (h *passwordHasher) isOwnHash(hash string) bool {
	return strings.HasPrefix(hash, strings.TrimSuffix(h.encodePHCString(nil, nil), "$"))
}

// passwordMatches reports whether the password has the hash storedHash. For an account that does not exist or has no password,
// storedHash is empty: the call then takes as long as any other, and returns false.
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

// comparePassword checks a password against a hash. It also tries the password with composed and with decomposed letters, because
// earlier releases and other systems hashed a password as it was typed. For an ASCII password, all three are the same.
func comparePassword(password, storedHash string) (bool, error) {
	matches, err := parseHash(storedHash)
	if err != nil {
		return false, fmt.Errorf("read a stored password hash: %w", err)
	}
	spellings := slices.Compact([]string{norm.NFC.String(password), password, norm.NFD.String(password)})
	return slices.ContainsFunc(spellings, func(spelling string) bool { return matches([]byte(spelling)) }), nil
}
