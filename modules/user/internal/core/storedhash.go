package core

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha1" //nolint:gosec // only for imported hashes, and HMAC does not depend on resistance to collisions
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
	"golang.org/x/text/unicode/norm"
)

// These limit the cost of an imported hash. Anyone can make the module compute an account's hash, by trying to sign in. The most
// expensive hash that they allow takes one to three seconds, for each spelling of the password that comparePassword tries.
const (
	maxBcryptCost    = 14
	maxArgon2Memory  = 128 << 10 // KiB
	maxArgon2Work    = 1 << 20   // KiB of memory times passes
	maxArgon2Threads = 16
	maxPBKDF2Work    = 3_000_000 * sha256.BlockSize // iterations times the hash function's block size
	maxHashText      = 512                          // bytes
)

var (
	bcryptPattern   = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)
	pbkdf2Pattern   = regexp.MustCompile(`^\$pbkdf2(|-sha1|-sha256|-sha512)\$i=([1-9]\d{0,8})(?:,l=\d+)?\$([^$=]+)=*\$([^$=]+)=*$`)
	pbkdf2Functions = map[string]func() hash.Hash{"": sha1.New, "-sha1": sha1.New, "-sha256": sha256.New, "-sha512": sha512.New}
)

// unsupportedHashes recognises other algorithms by the start of a hash. Only known names are quoted, because the text may be a password.
var unsupportedHashes = map[string]*regexp.Regexp{
	"$1":                             regexp.MustCompile(`^[${]?((?i:bcrypt_|(?:fb)?scrypt|pbkdf2|argon2d|phpass|md5|ldap_|s?sha\d)[\w-]{0,20})[$:}].*`),
	"phpass or another of WordPress": regexp.MustCompile(`^\$([PHS]|wp)\$.*`),
	"Unix crypt":                     regexp.MustCompile(`^\$[156y]\$.*`),
	"MD5 or SHA":                     regexp.MustCompile(`^[[:xdigit:]]{32,}$`),
	"ASP.NET Identity":               regexp.MustCompile(`^AQAAAA.{78}$`),
	"Firebase's scrypt":              regexp.MustCompile(`^[\w+/-]{86}==$`),
}

// checksWholePassword reports whether a match with the hash proves all of a password. bcrypt reads only 72 bytes, so a typing error after
// them must not become the account's password.
func checksWholePassword(hash, password string) bool {
	return !bcryptPattern.MatchString(hash) || max(len(password), len(norm.NFD.String(password))) < 72
}

// parseHash reads a stored password hash, and returns a function that checks a password against it. The algorithm and its cost come
// from the hash, so imported hashes work, and old hashes still work after the cost is raised. Errors never quote the hash.
func parseHash(hash string) (matches func(password []byte) bool, err error) {
	parts := strings.Split(hash, "$")
	if len(parts) == 6 && parts[0] == "" && (parts[1] == "argon2id" || parts[1] == "argon2i") && len(hash) <= maxHashText {
		return parseArgon2Hash(parts[1], parts[2], parts[3], parts[4], parts[5])
	}
	if m := pbkdf2Pattern.FindStringSubmatch(hash); m != nil && len(hash) <= maxHashText {
		return parsePBKDF2Hash(pbkdf2Functions[m[1]], m[2], m[3], m[4])
	}
	if !bcryptPattern.MatchString(hash) {
		for name, pattern := range unsupportedHashes {
			if found := pattern.FindString(hash); found != "" {
				return nil, fmt.Errorf("this form of password hash (%s) is not supported", pattern.ReplaceAllString(found, name))
			}
		}
		return nil, errors.New("the password hash is not a whole bcrypt, Argon2id, Argon2i or PBKDF2 hash")
	}
	if cost, err := bcrypt.Cost([]byte(hash)); err != nil || cost > maxBcryptCost {
		return nil, fmt.Errorf("the cost of the bcrypt hash must be %d to %d", bcrypt.MinCost, maxBcryptCost)
	}
	return func(password []byte) bool { return bcrypt.CompareHashAndPassword([]byte(hash), password) == nil }, nil
}

// parsePBKDF2Hash is parseHash for the parts of a PHC string.
func parsePBKDF2Hash(function func() hash.Hash, count, encodedSalt, encodedDigest string) (func([]byte) bool, error) {
	iterations, _ := strconv.Atoi(count) // the pattern allows only digits
	salt, saltErr := base64.RawStdEncoding.DecodeString(encodedSalt)
	digest, digestErr := base64.RawStdEncoding.DecodeString(encodedDigest)
	if cmp.Or(saltErr, digestErr) != nil || len(digest) < hashLength/2 {
		return nil, errors.New("the PBKDF2 hash is damaged")
	} else if limit := maxPBKDF2Work / function().BlockSize(); iterations > limit {
		return nil, fmt.Errorf("the PBKDF2 hash is too expensive: it may have at most %d iterations", limit)
	}
	digest = digest[:min(len(digest), function().Size())] // each further block would cost as much again, and prove nothing more
	return func(password []byte) bool {
		derived, err := pbkdf2.Key(function, string(password), salt, iterations, len(digest))
		return err == nil && subtle.ConstantTimeCompare(derived, digest) == 1
	}, nil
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
