package core

import (
	"context"
	"errors"
	"net/mail"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/idna"
	"golang.org/x/text/unicode/norm"

	"holon/modules/user"
	"holon/transport/contract"
)

// ValidateEmail accepts an RFC 5322 address without a display name. It does not check that the mailbox exists.
func ValidateEmail(email string) error {
	a, err := mail.ParseAddress(email)
	if err != nil || a.Address != email || a.Name != "" || !contract.IsText(email) || len(email) > user.MaxEmail {
		return invalidFieldError("email", "must be an e-mail address of at most %d bytes", user.MaxEmail)
	}
	return nil
}

// normalizeNewEmail validates an address that an account is about to get, and returns it with composed letters (NFC). Unlike
// ValidateEmail, it refuses invisible characters, which the address of an older account may have.
func normalizeNewEmail(email string) (string, error) {
	for _, r := range email {
		if unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) {
			return "", invalidFieldError("email", "must be an e-mail address without spaces and invisible characters, but has %U", r)
		}
	}
	email = norm.NFC.String(email)
	// Store the domain in Punycode if no other spelling would find it as it was typed, such as with a full-width letter.
	if local, atDomain := splitEmail(email); !slices.Contains(EmailKeys(local+atDomain), CaseFoldEmail(email)) {
		email = local + atDomain
	}
	return email, ValidateEmail(email)
}

// splitEmail returns the local part of an address with composed letters, and "@" followed by the domain in Punycode. A domain that is
// not valid in IDNA stays as it is.
func splitEmail(email string) (local, atDomain string) {
	at := strings.LastIndex(email, "@")
	if at < 0 {
		return email, ""
	}
	if domain, err := idna.Lookup.ToASCII(email[at+1:]); err == nil {
		return norm.NFC.String(email[:at]), "@" + domain
	}
	return norm.NFC.String(email[:at]), email[at:]
}

// CanonicalEmail returns the same text for all spellings of an address: in any case, with composed or decomposed letters, and with
// the domain in Unicode or in Punycode.
func CanonicalEmail(email string) string {
	local, atDomain := splitEmail(email)
	return CaseFoldEmail(local + atDomain)
}

// IsSameMailbox reports whether two addresses are spellings of each other that surely reach the same person. That is stricter than
// CanonicalEmail, which also equates lookalikes such as s and the long ſ. Comparing the lengths rules those out.
func IsSameMailbox(a, b string) bool {
	localA, domainA := splitEmail(a)
	localB, domainB := splitEmail(b)
	return strings.EqualFold(localA+domainA, localB+domainB) && len(localA+domainA) == len(localB+domainB)
}

// EmailKeys returns the keys under which the database may have the account of an address. The key of the given spelling comes first,
// because earlier releases allowed one account for each spelling, and all of those accounts must stay reachable.
//
// The database does not store CanonicalEmail, because nodes of release 0.6 can share the database, and store CaseFoldEmail.
func EmailKeys(email string) []string {
	local, atDomain := splitEmail(email)
	unicodeDomain := atDomain
	if domain, err := idna.Lookup.ToUnicode(strings.TrimPrefix(atDomain, "@")); err == nil && atDomain != "" {
		unicodeDomain = "@" + domain
	}
	keys := []string{CaseFoldEmail(email)}
	for _, local := range []string{local, norm.NFD.String(local)} {
		for _, domain := range []string{atDomain, unicodeDomain, norm.NFD.String(unicodeDomain)} {
			if key := CaseFoldEmail(local + domain); !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// checkEmailFree returns ErrEmailTaken if the address, in any spelling, leads to an account other than the one with the ID owner.
func checkEmailFree(ctx context.Context, accounts AccountReader, email, owner string) error {
	other, err := accounts.ByEmail(ctx, email)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err == nil && other.ID != owner:
		return ErrEmailTaken
	}
	return err
}

// CaseFoldEmail returns the key under which the database stores an address. Two addresses give the same key exactly if they differ
// only in case.
func CaseFoldEmail(email string) string { return strings.Map(foldCase, email) }

// foldCase maps the upper and lower case forms of a letter to the same rune. unicode.ToLower is not suitable: it keeps σ and ς apart,
// and it maps two different letters to i.
func foldCase(letter rune) rune {
	smallest := letter
	for f := unicode.SimpleFold(letter); f != letter; f = unicode.SimpleFold(f) {
		smallest = min(smallest, f)
	}
	return smallest
}
