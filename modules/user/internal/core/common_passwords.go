package core

import (
	"crypto/sha256"
	_ "embed"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"holon/modules/user"
	"holon/transport/status"
)

// commonPasswordError refuses a new password that an attacker would try early. A password that is already set is never checked.
func commonPasswordError(problem string) error {
	return status.New(status.Invalid, "password_too_common", "password %s", problem).WithField("password", problem).
		With(status.DetailHint, "choose a few unrelated words, or let a password manager make one")
}

// checkPasswordUncommon refuses a well-known password, a short repeated text and a run of keys, in any letter case.
func checkPasswordUncommon(password string) error {
	password = foldPassword(password)
	if isListedPassword(password) || repeatsShortText(password) || isKeyRun(password) {
		return commonPasswordError("is too common, and so is easy to guess")
	}
	return nil
}

// checkPasswordImpersonal refuses the account's address, the part before its @, and the account's name with or without its spaces.
func checkPasswordImpersonal(password string, a Account) error {
	local, _ := splitEmail(a.Email)
	password = foldPassword(password)
	for _, known := range []string{a.Email, local, a.Name, strings.ReplaceAll(a.Name, " ", "")} {
		if foldPassword(known) == password {
			return commonPasswordError("is your name or address, and so is easy to guess")
		}
	}
	return nil
}

func foldPassword(text string) string { return strings.ToLower(norm.NFC.String(text)) }

// listedDigests has the sorted digests of the passwords, names and words that zxcvbn knows. TestListedPasswords makes it from that
// library. Importing the library here would add 2 MB to each program, and copy 1.5 MB to the heap at each start.
// common_passwords.LICENSE is the licence of the lists.
//
//go:generate go test -run TestListedPasswords . -update
//go:embed common_passwords.bin
var listedDigests string

const listedDigestSize = 8

func listedDigest(password string) string {
	sum := sha256.Sum256([]byte(password))
	return string(sum[:listedDigestSize])
}

func isListedPassword(password string) bool {
	digest := listedDigest(password)
	_, found := sort.Find(len(listedDigests)/listedDigestSize, func(i int) int {
		return strings.Compare(digest, listedDigests[i*listedDigestSize:][:listedDigestSize])
	})
	return found
}

// repeatsShortText reports whether a password only repeats a text that is too short to be one, as "abcabcabc" does.
func repeatsShortText(password string) bool {
	// A text that is written twice contains itself again after its shortest repeated part.
	part := password[:1+strings.Index(password[1:]+password, password)]
	return part != password && utf8.RuneCountInString(part) < user.MinPassword
}

var keyRuns = []string{"0123456789", "abcdefghijklmnopqrstuvwxyz", "qwertyuiopasdfghjklzxcvbnm"}

// isKeyRun reports whether a password follows one of keyRuns in either direction. A run begins again at its end.
func isKeyRun(password string) bool {
	backwards := []byte(password)
	slices.Reverse(backwards)
	return slices.ContainsFunc(keyRuns, func(run string) bool {
		run = strings.Repeat(run, len(password)/len(run)+2)
		return strings.Contains(run, password) || strings.Contains(run, string(backwards))
	})
}
