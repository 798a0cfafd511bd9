package accountfile

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holon/modules/user"
)

var (
	// roleName matches the items of a list in any usual notation: a,b or a b or ["a","b"] or {a,b}.
	roleName = regexp.MustCompile(`[^\s,;|{}\[\]"']+`)
	// unixTime matches seconds or milliseconds since September 2001. A shorter number is more likely a spreadsheet's serial date, or a
	// date such as 20240102.
	unixTime = regexp.MustCompile(`^([1-9]\d{9})(\d{3}|\.\d+)?$`)
)

// parseAccount converts the values of a row.
func parseAccount(values map[string]string) (account user.ImportedAccount, err error) {
	account = user.ImportedAccount{
		ID:    strings.ReplaceAll(strings.TrimPrefix(values["id"], "auth0|"), "|", "_"), // Auth0's file of hashes lacks that prefix
		Email: values["email"], Roles: roleName.FindAllString(values["roles"], -1), Suspended: values["suspended"] != "",
		Name:         strings.ReplaceAll(cmp.Or(values["name"], strings.TrimSpace(values["first_name"]+" "+values["last_name"])), "\t", " "),
		PasswordHash: toStandardHash(values["password_hash"], values["password_hasher"]),
	}
	if account.CreatedAt, err = parseTime(values["created_at"], false); err != nil {
		return account, fmt.Errorf("created_at %w", err)
	}
	if account.EmailVerified, err = parseFlag(values["email_verified"]); err != nil {
		return account, fmt.Errorf("email_verified %w", err)
	}
	for address := range strings.FieldsFuncSeq(values["verified_addresses"], func(r rune) bool { return strings.ContainsRune(`|, []"`, r) }) {
		account.EmailVerified = account.EmailVerified || address == account.Email
	}
	return account, nil
}

// parseFlag parses true or false. A time means true, because many systems store when something has happened.
func parseFlag(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "", "false", "f", "0", "0.0", "no", "n", "falsch", "faux", "falso":
		return false, nil
	case "true", "t", "1", "1.0", "yes", "y", "wahr", "vrai", "verdadero": // spreadsheets translate these
	default:
		if _, err := parseTime(text, false); err != nil {
			return false, fmt.Errorf("must be true, false or a time, but %w", err)
		}
	}
	return true, nil
}

// parseState reports whether the value of one of the stateNames forbids signing in.
func parseState(field, text string) (isSuspended bool, err error) {
	switch {
	case text == "0", strings.HasPrefix(text, "0000-00-00"), strings.HasPrefix(text, "0001-01-01"): // the zero times of MySQL and Go
		return field == "active", nil
	case field == "status", field == "suspended_until" && text == "infinity":
		return true, nil
	case field == "suspended_until":
		end, err := parseTime(text, true)
		return end.After(time.Now()), err
	}
	isSet, err := parseFlag(text)
	return isSet != (field == "active"), err
}

// parseTime parses a time after 1970, and returns it in UTC. A time without a zone is in UTC. An empty text is the zero time.
//
// It refuses 13/02/2024 as well as 01/02/2024. Otherwise only a part of a file would be refused, and the user would fix only that part.
// A date with dots has the day first, wherever that form is in use.
func parseTime(text string, mayBeFuture bool) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, _ := strconv.ParseInt(m[1], 10, 64) // the pattern allows only digits
		fraction, _ := time.ParseDuration("0." + strings.TrimPrefix(m[2], ".") + "s")
		text = time.Unix(seconds, 0).Add(fraction).UTC().Format(time.RFC3339Nano)
	}
	isPlausible := func(t time.Time) bool {
		isPast := time.Until(t) < 24*time.Hour
		return t.Unix() > 0 && (isPast || mayBeFuture)
	}
	// time.Parse accepts a fraction after the seconds with any layout. It would take an unknown zone name for UTC, so a name is accepted
	// only if it means UTC or follows an offset.
	for _, date := range []string{"2006-1-2", "2006/1/2", "2.1.2006", "2 Jan 2006", "Jan 2, 2006", "2 January 2006", "January 2, 2006", "Mon, 2 Jan 2006"} {
		for _, clock := range []string{"T15:04:05", " 15:04:05", "", "T15:04", " 15:04", " 3:04:05 PM", " 3:04 PM"} {
			for _, zone := range []string{"Z07:00", "", "Z07", "Z0700", " Z07:00", " Z0700", " UTC", " GMT", " Z0700 MST"} {
				if t, err := time.Parse(date+clock+zone, text); err == nil && isPlausible(t) {
					return t.UTC(), nil
				}
			}
		}
	}
	isLongWord := len(text) > 30 && !strings.Contains(text, " ")
	if isLongWord || strings.Contains(text, "$") {
		text = "(hidden)" // in a shifted row, this can be a hash of an algorithm that hashPart does not know
	}
	return time.Time{}, fmt.Errorf("%.60q is not a past time in a known form: write the year first, as in 2024-12-31 or 2024-12-31 23:59:00", text)
}
