package accountfile

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// hashPart matches the start of a bcrypt, Argon2 or PBKDF2 hash, and the end of the parameters of an Argon2 hash.
	hashPart = regexp.MustCompile(`\$2[a-z]?\$\d\d\$|\$argon2|p=\d+\$|pbkdf2[\w-]*\$`)
	// hashPrefix matches the algorithm's name that Spring Security and Django put before a hash. Django's "bcrypt_sha256" stays, so that
	// the node refuses it: it is the hash of a digest, and no password would match.
	hashPrefix = regexp.MustCompile(`^(\{bcrypt\}|\{argon2[^}]*\}|bcrypt\$|argon2)\$`)
	// djangoPBKDF2 captures the hash function, the iterations, the salt and the digest.
	djangoPBKDF2 = regexp.MustCompile(`^pbkdf2_(sha1|sha256)\$(\d+)\$([^$]+)\$([^$]+=)$`)
	// noPassword matches an empty cell, and Django's mark for an account without a password.
	noPassword = regexp.MustCompile(`^(!|!\w{40})?$`)
)

// toStandardHash rewrites another system's hash in the form that the user module reads. hasher is Clerk's name of the algorithm, and
// may be empty. The user module names and refuses a hash that it cannot check.
func toStandardHash(hash, hasher string) string {
	parts := djangoPBKDF2.FindStringSubmatch(hash)
	switch {
	case noPassword.MatchString(hash):
		return ""
	case strings.HasPrefix(hash, `{`) && json.Valid([]byte(hash)):
		return keycloakHash(hash)
	case !slices.Contains([]string{"", "bcrypt", "argon2i", "argon2id", "pbkdf2_sha256", "pbkdf2_sha256_django"}, hasher):
		return "$" + hasher + "$" // the hash may look like a supported one, and yet match no password
	case parts == nil:
		return hashPrefix.ReplaceAllLiteralString(hash, "$")
	case hasher != "pbkdf2_sha256": // only this hasher has its salt in base64 already
		parts[3] = base64.StdEncoding.EncodeToString([]byte(parts[3]))
	}
	return fmt.Sprintf("$pbkdf2-%s$i=%s$%s$%s", parts[1], parts[2], parts[3], parts[4])
}

// keycloakHash converts a credential of Keycloak. Older releases write its values as members, and newer ones as JSON in two strings.
func keycloakHash(credential string) string {
	var c struct {
		SecretData, CredentialData, Algorithm, Salt, Value, HashedSaltedValue string
		HashIterations                                                        int
		AdditionalParameters                                                  struct{ Type, Version, Memory, Parallelism [1]string }
	}
	for _, text := range []*string{&credential, &c.SecretData, &c.CredentialData} {
		_ = json.Unmarshal([]byte(*text), &c) // the user module refuses a hash that lacks a part
	}
	if c.Algorithm == "argon2" {
		p := c.AdditionalParameters
		version := strings.Replace(p.Version[0], "1.3", "19", 1)
		return fmt.Sprintf("$argon2%s$v=%s$m=%s,t=%d,p=%s$%s$%s", p.Type[0], version, p.Memory[0], c.HashIterations, p.Parallelism[0], c.Salt, c.Value)
	}
	return fmt.Sprintf("$%s$i=%d$%s$%s", c.Algorithm, c.HashIterations, c.Salt, cmp.Or(c.HashedSaltedValue, c.Value))
}
