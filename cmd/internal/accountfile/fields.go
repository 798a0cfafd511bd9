package accountfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/modules/user"
)

// columnNames lists the column names that mean each field, in lower case and without separators.
var columnNames = map[string][]string{
	"id":             {"id", "userid", "uid"},
	"email":          {"email", "emailaddress", "mail", "useremail"},
	"name":           {"name", "fullname", "displayname"},
	"first_name":     {"firstname", "givenname"},
	"last_name":      {"lastname", "familyname", "surname"},
	"password_hash":  {"passwordhash", "password", "encryptedpassword", "passworddigest", "hashedpassword", "userpass", "hash"},
	"email_verified": {"emailverified", "verified", "isverified", "emailconfirmed", "emailverifiedat", "emailconfirmedat", "verifiedat", "confirmedat"},
	"roles":          {"roles", "role"},
	"created_at":     {"createdat", "created", "datejoined", "datecreated", "creationtime", "insertedat"},
}

var nameSeparators = strings.NewReplacer(" ", "", "\u00a0", "", "\t", "", "_", "", "-", "")

// fieldOf returns the field that a column name means, or "".
func fieldOf(name string) string {
	name = nameSeparators.Replace(strings.ToLower(name))
	for f, names := range columnNames {
		if slices.Contains(names, name) {
			return f
		}
	}
	return ""
}

var (
	// hashPart matches the start of a bcrypt or Argon2 hash, and the end of the parameters of an Argon2 hash.
	hashPart = regexp.MustCompile(`\$2[a-z]?\$\d\d\$|\$argon2|p=\d+\$`)
	// hashPrefix matches the algorithm's name that Spring Security and Django put before a hash. Django's "bcrypt_sha256" stays, so that
	// the node refuses it: it is the hash of a digest, and no password would match.
	hashPrefix = regexp.MustCompile(`^(\{bcrypt\}|\{argon2[^}]*\}|bcrypt\$|argon2)\$`)
	// roleName matches the items of a list in any usual notation: a,b or a b or ["a","b"] or {a,b}.
	roleName = regexp.MustCompile(`[^\s,;|{}\[\]"']+`)
	// unixTime matches seconds or milliseconds since September 2001. A shorter number is more likely a spreadsheet's serial date, or a
	// date such as 20240102.
	unixTime = regexp.MustCompile(`^([1-9]\d{9})(\d{3}|\.\d+)?$`)
)

// parseAccount converts the values of a row.
func parseAccount(values map[string]string) (account user.ImportedAccount, err error) {
	account = user.ImportedAccount{
		ID: values["id"], Email: values["email"], Roles: roleName.FindAllString(values["roles"], -1),
		Name:         cmp.Or(values["name"], strings.TrimSpace(values["first_name"]+" "+values["last_name"])),
		PasswordHash: hashPrefix.ReplaceAllLiteralString(values["password_hash"], "$"),
	}
	if account.CreatedAt, err = parseTime(values["created_at"]); err != nil {
		return account, fmt.Errorf("created_at %w", err)
	}
	switch strings.ToLower(values["email_verified"]) {
	case "", "false", "f", "0", "0.0", "no", "n", "falsch", "faux", "falso":
		return account, nil
	case "true", "t", "1", "1.0", "yes", "y", "wahr", "vrai", "verdadero": // spreadsheets translate these
	default: // many systems store when the address was confirmed
		if _, err := parseTime(values["email_verified"]); err != nil {
			return account, fmt.Errorf("email_verified must be true, false or a time, but %w", err)
		}
	}
	account.EmailVerified = true
	return account, nil
}

// parseTime parses a time between 1970 and tomorrow, and returns it in UTC. A time without a zone is in UTC. An empty text is the zero time.
//
// It refuses 13/02/2024 as well as 01/02/2024. Otherwise only a part of a file would be refused, and the user would fix only that part.
// A date with dots has the day first, wherever that form is in use.
func parseTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	} else if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, _ := strconv.ParseInt(m[1], 10, 64) // the pattern allows only digits
		fraction, _ := time.ParseDuration("0." + strings.TrimPrefix(m[2], ".") + "s")
		text = time.Unix(seconds, 0).Add(fraction).UTC().Format(time.RFC3339Nano)
	}
	// time.Parse accepts a fraction after the seconds with any layout. It would take an unknown zone name for UTC, so a name is accepted
	// only if it means UTC or follows an offset.
	for _, date := range []string{"2006-1-2", "2006/1/2", "2.1.2006", "2 Jan 2006", "Jan 2, 2006", "2 January 2006", "January 2, 2006", "Mon, 2 Jan 2006"} {
		for _, clock := range []string{"T15:04:05", " 15:04:05", "", "T15:04", " 15:04", " 3:04:05 PM", " 3:04 PM"} {
			for _, zone := range []string{"Z07:00", "", "Z07", "Z0700", " Z07:00", " Z0700", " UTC", " GMT", " Z0700 MST"} {
				if t, err := time.Parse(date+clock+zone, text); err == nil && t.Unix() > 0 && time.Until(t) < 24*time.Hour {
					return t.UTC(), nil
				}
			}
		}
	}
	if len(text) > 30 && !strings.Contains(text, " ") || strings.Contains(text, "$") {
		text = "(hidden)" // in a shifted row, this can be a hash of an algorithm that hashPart does not know
	}
	return time.Time{}, fmt.Errorf("%.60q is ambiguous or not a past time: write the year first, as in 2024-12-31 or 2024-12-31 23:59:00", text)
}
