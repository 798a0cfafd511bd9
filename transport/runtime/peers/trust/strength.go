package trust

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"strings"
)

// A cluster secret must be random. Anybody who connects to a node receives its certificate, and can test guesses of the secret against
// the certificate offline. No test can prove randomness, so the checks in this file detect typical human-made secrets. They reject
// fewer than one random secret in a million.

const (
	// minSecretLength is the minimum number of characters in a cluster secret. It corresponds to 128 bits in hex.
	minSecretLength = 32
	maxSecretLength = 512
)

var (
	toStandardBase64  = strings.NewReplacer("-", "+", "_", "/", "=", "")
	removePunctuation = strings.NewReplacer("-", "", "_", "", ".", "")
)

// describeSecretWeakness returns why a secret must not be used, as the rest of a sentence that begins with "the secret". It returns "" for an
// acceptable secret.
func describeSecretWeakness(s string) string {
	if strings.ContainsAny(s, " \t") {
		return "has blanks: it must be random text, not a phrase (commas or lines separate several secrets)"
	}
	if strings.LastIndex(s, secretPrefix) > 0 { // A secret was appended to a file that lacked a final newline.
		return "has " + secretPrefix + " in its middle: put each secret on a line of its own, with nothing before it"
	}
	if body, generated := strings.CutPrefix(s, secretPrefix); generated {
		if want := base32Lower.EncodedLen(32); len(body) != want {
			return fmt.Sprintf("has %d characters after %s, and must have %d: it was not copied whole", len(body), secretPrefix, want)
		}
		s = body
	}
	switch {
	case strings.HasPrefix(s, "hln1."):
		return "is a join token"
	case strings.ContainsFunc(s, func(r rune) bool { return classifySecretChar(r) == kindInvalid }):
		return "has characters that are neither hex nor base64"
	case len(s) < minSecretLength:
		return fmt.Sprintf("is too short: it has %d characters, and needs %d or more", len(s), minSecretLength)
	case len(s) > maxSecretLength:
		return fmt.Sprintf("is longer than %d characters", maxSecretLength)
	case hasPredictablePattern(strings.ToLower(s)):
		return "repeats itself or follows a pattern"
	case resemblesWords(s):
		return "looks like words or a placeholder, not like random text"
	}
	if inner, ok := decodePrintable(s); ok && describeSecretWeakness(inner) != "" {
		return "is only the hex or base64 form of a text that can be guessed"
	}
	return ""
}

// decodePrintable decodes a secret as hex or base64, and reports whether the result is printable text. Random bytes practically never
// are.
func decodePrintable(s string) (string, bool) {
	raw, err := hex.DecodeString(s)
	if err != nil {
		raw, err = base64.RawStdEncoding.DecodeString(toStandardBase64.Replace(s))
	}
	text := strings.TrimSpace(string(raw))
	return text, err == nil && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// keyboardSequences are runs of adjacent keys or letters, which people type to make up a long secret. They are also detected
// backwards.
const keyboardSequences = "abcdefghijklmnopqrstuvwxyz 01234567890 89abcdef01 qwertyuiopasdfghjklzxcvbnm qwertzuiop azertyuiopqsdfghjklmwxcvbn " +
	"1qaz2wsx3edc4rfv5tgb6yhn7ujm8ik9ol0p 1q2w3e4r5t6y7u8i9o0p"

// hasPredictablePattern reports whether at least 40 % of a secret's characters are predictable from the preceding characters. A
// character is predictable if it repeats an earlier substring, continues a keyboard sequence, or counts up in pairs, as in a1b2c3.
func hasPredictablePattern(s string) bool {
	counted := func(i int) bool { return s[i] == s[i-2] || s[i] == s[i-2]+1 }
	predictable := 0
	for i := 2; i < len(s); i++ {
		run, backwards := s[i-2:i+1], string([]byte{s[i], s[i-1], s[i-2]})
		if strings.Contains(s[:i], run) || strings.Contains(keyboardSequences, run) || strings.Contains(keyboardSequences, backwards) ||
			i > 3 && counted(i) && counted(i-1) && counted(i-2) {
			predictable++
		}
	}
	return predictable*5 >= len(s)*2
}

// placeholders are typical parts of example secrets. Each is too long to occur in a random secret by chance.
var placeholders = []string{
	"changeme", "changethis", "replaceme", "password", "passw0rd", "passphrase", "example", "placeholder", "insecure", "mysecret", "supersecret",
	"secretkey", "topsecret", "yoursecret", "clustersecret", "donotuse",
}

// The kinds of characters in hex and base64.
const (
	kindLower = iota
	kindUpper
	kindDigit
	kindPunctuation
	kindInvalid
)

func classifySecretChar(r rune) int {
	switch {
	case r >= 'a' && r <= 'z':
		return kindLower
	case r >= 'A' && r <= 'Z':
		return kindUpper
	case r >= '0' && r <= '9':
		return kindDigit
	case strings.ContainsRune("+/=-_.", r):
		return kindPunctuation
	}
	return kindInvalid
}

// letterFrequency is roughly how often each letter from a to z occurs in a thousand letters of English.
var letterFrequency = [26]float64{80, 16, 32, 40, 120, 22, 20, 48, 72, 2, 8, 42, 26, 68, 75, 22, 2, 64, 66, 88, 30, 11, 19, 4, 20, 3}

// kindTransitions helps to detect secrets that consist of words. It has the probability that one class of character, such as a digit
// or an upper-case letter, follows another in such a secret. There is one table each for lower case, camel case and upper case.
var kindTransitions = [...][kindInvalid][kindInvalid]float64{
	{{.84, .01, .03, .12}, {.85, .05, .05, .05}, {.25, .05, .6, .1}, {.75, .1, .13, .02}},
	{{.76, .19, .03, .02}, {.9, .06, .02, .02}, {.2, .2, .55, .05}, {.1, .75, .13, .02}},
	{{.05, .85, .05, .05}, {.01, .84, .03, .12}, {.05, .25, .6, .1}, {.1, .75, .13, .02}},
}

// maxLanguageOddsBits is the threshold for rejecting a secret that resembles words. The secret is rejected if it is over 2^20 times
// more likely to be words than random characters. For each letter case that is tested, at most one in 2^20 random secrets is rejected
// by mistake.
const maxLanguageOddsBits = 20

// resemblesWords reports whether a secret seems to be made of words rather than random characters. That is the case if it contains a
// typical placeholder, or if its letter statistics match English.
func resemblesWords(s string) bool {
	s = strings.TrimRight(s, "=")
	lower := strings.ToLower(s)
	joined := removePunctuation.Replace(lower)
	for _, placeholder := range placeholders {
		if strings.Contains(joined, placeholder) {
			return true
		}
	}
	alphabet := 64.0
	switch only := func(chars string) bool { return strings.Trim(lower, chars) == "" }; {
	case only("0123456789abcdef-"):
		return false // Hex and UUIDs have too few different letters for this test.
	case (s == lower || s == strings.ToUpper(s)) && only("0123456789abcdefghijklmnopqrstuvwxyz"):
		alphabet = 36
	}
	for _, after := range kindTransitions {
		odds, before := 0.0, kindPunctuation
		for i, r := range s {
			kind := classifySecretChar(r)
			share := [...]float64{kindDigit: .1, kindPunctuation: .3}[kind]
			if kind == kindLower || kind == kindUpper {
				share = letterFrequency[lower[i]-'a'] / 1000
			}
			odds += math.Log2(after[before][kind] * share * alphabet)
			before = kind
		}
		if odds > maxLanguageOddsBits {
			return true
		}
	}
	return false
}
