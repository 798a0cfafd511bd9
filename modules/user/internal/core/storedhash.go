package core

import (
	"cmp"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

// These limit the cost of an imported hash. Anyone can make the module compute an account's hash, by trying to sign in. The most
// expensive hash that they allow takes about a second, for each spelling of the password that comparePassword tries.
const (
	maxBcryptCost    = 14
	maxArgon2Memory  = 128 << 10 // KiB
	maxArgon2Work    = 1 << 20   // KiB of memory times passes
	maxArgon2Threads = 16
	maxHashText      = 512 // bytes
)

var bcryptPattern = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)

// parseHash reads a stored password hash, and returns a function that checks a password against it. The algorithm and its cost come
// from the hash, so imported hashes work, and old hashes still work after the cost is raised. Errors never quote the hash.
func parseHash(hash string) (matches func(password []byte) bool, err error) {
	parts := strings.Split(hash, "$")
	if len(parts) == 6 && parts[0] == "" && (parts[1] == "argon2id" || parts[1] == "argon2i") && len(hash) <= maxHashText {
		return parseArgon2Hash(parts[1], parts[2], parts[3], parts[4], parts[5])
	}
	if !bcryptPattern.MatchString(hash) {
		return nil, errors.New("the password hash is not a whole bcrypt, Argon2id or Argon2i hash, which begins with $2 or $argon2")
	}
	if cost, err := bcrypt.Cost([]byte(hash)); err != nil || cost > maxBcryptCost {
		return nil, fmt.Errorf("the cost of the bcrypt hash must be %d to %d", bcrypt.MinCost, maxBcryptCost)
	}
	return func(password []byte) bool { return bcrypt.CompareHashAndPassword([]byte(hash), password) == nil }, nil
}

// parseArgon2Hash is parseHash for the parts of a PHC string.
func parseArgon2Hash(algorithm, version, parameters, encodedSalt, encodedDigest string) (func([]byte) bool, error) {
	var memory, passes uint32
	var threads uint8
	sorted := slices.Sorted(strings.SplitSeq(parameters, ",")) // libraries write them in different orders
	_, costErr := fmt.Sscanf(strings.Join(sorted, ",")+"$", "m=%d,p=%d,t=%d$", &memory, &threads, &passes)
	salt, saltErr := base64.RawStdEncoding.DecodeString(strings.TrimRight(encodedSalt, "="))
	digest, digestErr := base64.RawStdEncoding.DecodeString(strings.TrimRight(encodedDigest, "="))
	switch {
	case version != fmt.Sprint("v=", argon2.Version):
		return nil, fmt.Errorf("the Argon2 hash must have the version v=%d", argon2.Version)
	case cmp.Or(costErr, saltErr, digestErr) != nil || passes < 1 || threads < 1 || len(digest) < hashLength/2:
		return nil, errors.New("the Argon2 hash is damaged") // in particular, an empty digest would match every password
	case memory > maxArgon2Memory || uint64(max(memory, 1<<10))*uint64(passes) > maxArgon2Work || threads > maxArgon2Threads:
		return nil, fmt.Errorf("the Argon2 hash is too expensive: m must be at most %d, m times t at most %d, and p at most %d",
			maxArgon2Memory, maxArgon2Work, maxArgon2Threads)
	}
	derive := argon2.IDKey
	if algorithm == "argon2i" {
		derive = argon2.Key
	}
	return func(password []byte) bool {
		return subtle.ConstantTimeCompare(derive(password, salt, passes, memory, threads, uint32(len(digest))), digest) == 1
	}, nil
}
