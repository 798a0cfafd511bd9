package auth

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// claims holds the claims of a token. The JWT library reads the registered ones, and the gateway reads the others from raw by their
// exact names.
type claims struct {
	jwt.RegisteredClaims
	raw map[string]json.RawMessage
}

// UnmarshalJSON decodes the claims and validates their timestamps. The JWT library alone would accept strings as timestamps, and its
// result for huge numbers differs between machines.
func (c *claims) UnmarshalJSON(raw []byte) error {
	if err := json.Unmarshal(raw, &c.RegisteredClaims); err != nil {
		return err
	}
	if err := json.Unmarshal(raw, &c.raw); err != nil {
		return err
	}
	for _, name := range []string{"exp", "nbf", "iat"} {
		if value, ok := c.raw[name]; ok && !isValidTimestamp(value) {
			return fmt.Errorf("%s is not a valid number of seconds", name)
		}
	}
	return nil
}

// isValidTimestamp reports whether a value is a number of seconds between 1970 and the year 33658. Fractions and exponents are
// allowed.
func isValidTimestamp(value json.RawMessage) bool {
	seconds, err := strconv.ParseFloat(string(value), 64)
	return err == nil && !math.Signbit(seconds) && seconds < 1e12
}

// signedInAt returns the claim auth_time of OpenID Connect. It returns zero unless that is a time between 1970 and now, because a
// later time would make an old sign-in look recent.
func (c *claims) signedInAt(now time.Time) time.Time {
	seconds, err := strconv.ParseFloat(string(c.raw["auth_time"]), 64)
	if err != nil || seconds < 1 || seconds > float64(now.Add(clockLeeway).Unix()) {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0).UTC()
}

// hasSecondFactor reports whether the claim amr lists "mfa" (RFC 8176). Other methods, such as "otp", may have been the only factor.
func (c *claims) hasSecondFactor() bool {
	var methods []string
	raw, ok := c.raw["amr"]
	return ok && json.Unmarshal(raw, &methods) == nil && slices.Contains(methods, "mfa")
}

// find returns the claim with this name, or nil. If no claim has the exact name, the name is read as a path: realm_access.roles is the
// member roles of the claim realm_access.
func (c *claims) find(name string) json.RawMessage {
	return findByPath(c.raw, name, maxClaimDepth)
}

// maxClaimDepth limits how deeply a claim may be nested.
const maxClaimDepth = 5

// findByPath resolves a dotted path in a JSON object. It tries every dot as the separator, because member names may contain dots, as
// the names of Keycloak clients do.
func findByPath(object map[string]json.RawMessage, path string, maxDepth int) json.RawMessage {
	if raw, ok := object[path]; ok || maxDepth == 0 {
		return raw
	}
	for at := range len(path) {
		if path[at] != '.' {
			continue
		}
		var next map[string]json.RawMessage
		if raw := object[path[:at]]; raw == nil || json.Unmarshal(raw, &next) != nil {
			continue
		}
		if found := findByPath(next, path[at+1:], maxDepth-1); found != nil {
			return found
		}
	}
	return nil
}

// stringList returns a claim that is a string or a list of strings. It returns nil for a missing claim.
func (c *claims) stringList(name string) ([]string, error) {
	items, err := c.valuesAsList(name)
	if items == nil {
		return nil, err
	}
	texts := make([]string, 0, len(items))
	for _, item := range items {
		text, ok := item.(string)
		if !ok {
			return nil, errors.New("the claim is not a string or a list of strings")
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// valuesAsList decodes a claim as a list. A single value becomes a list of one, and a missing or null claim becomes nil.
func (c *claims) valuesAsList(name string) ([]any, error) {
	raw := c.find(name)
	if raw == nil {
		return nil, nil
	}
	var value any
	if err := json.Unmarshal(raw, &value); err != nil || value == nil {
		return nil, err
	}
	if items, ok := value.([]any); ok {
		return items, nil
	}
	return []any{value}, nil
}

// roles returns the role names in a JWT claim. The claim may be one name, an object whose keys are role names, or a list of names and
// objects.
func (c *claims) roles(name string) (roles []string, err error) {
	items, err := c.valuesAsList(name)
	for _, item := range items {
		switch item := item.(type) {
		case string:
			roles = append(roles, item)
		case map[string]any:
			for role, grant := range item {
				if claimValueGrantsRole(grant) {
					roles = append(roles, role)
				}
			}
		default:
			return nil, errors.New("a role is neither a string nor the key of an object")
		}
	}
	return roles, err
}

// claimValueGrantsRole interprets a role claim of the form {"admin": value}. The user has the role if value is true, or is a non-empty
// collection of the organisations that granted the role.
func claimValueGrantsRole(value any) bool {
	switch v := value.(type) {
	case bool:
		return v
	case map[string]any:
		return len(v) > 0
	case []any:
		return len(v) > 0
	}
	return false
}

// scopes returns the scopes in a claim, which is a list or a space-separated string (RFC 6749, section 3.3). A list item with a space
// is rejected, because it would turn into two scopes when the scopes are joined into one header.
func (c *claims) scopes(name string) ([]string, error) {
	texts, err := c.stringList(name)
	if err != nil {
		return nil, err
	}
	if len(texts) == 1 && c.find(name)[0] == '"' {
		texts = slices.DeleteFunc(strings.Split(texts[0], " "), func(s string) bool { return s == "" })
	}
	if len(texts) == 0 {
		return nil, nil
	}
	for _, s := range texts {
		if s == "" || !isPrintableASCII(s) || strings.ContainsAny(s, ` "\`) {
			return nil, fmt.Errorf("%.40q is not a valid scope", s)
		}
	}
	return texts, nil
}

// isPrintableASCII reports whether text has only printable ASCII characters, which mean the same in every header and log.
func isPrintableASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// registeredClaims names the claims that the JWT library reads. encoding/json would match them in any case, but claim names are
// case-sensitive.
var registeredClaims = map[string]bool{
	"iss": true, "sub": true, "aud": true, "exp": true, "nbf": true, "iat": true, "jti": true,
}

// unverifiedIssuer returns the iss claim of a token. It does not check the signature, so the caller must not trust the result.
//
// It rejects ambiguous tokens that the JWT library accepts but other programs may read differently. A token must have no line breaks
// in its base64. Its header and payload must be JSON objects without duplicate member names.
func unverifiedIssuer(token string) (iss string, err error) {
	if strings.ContainsAny(token, "\r\n") {
		return "", errors.New("it contains line breaks")
	}
	header, remainder, _ := strings.Cut(token, ".")
	body, _, _ := strings.Cut(remainder, ".")
	var raw []byte
	for _, segment := range []string{header, body} {
		if raw, err = base64.RawURLEncoding.DecodeString(segment); err != nil {
			return "", err
		}
		if err := validateJSONMemberNames(raw); err != nil {
			return "", err
		}
	}
	var c struct {
		Issuer string `json:"iss"`
	}
	err = json.Unmarshal(raw, &c)
	return c.Issuer, err
}

// validateJSONMemberNames rejects a JSON object with a duplicate name, or with a registered claim in the wrong case. The rest of the
// syntax is checked when the token is decoded.
func validateJSONMemberNames(raw []byte) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return errors.New("a segment is not a JSON object")
	}
	seen := make(map[string]bool)
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return err
		}
		name := fmt.Sprint(token)
		folded := strings.ToLower(strings.ToUpper(name))
		switch {
		case seen[name]:
			return fmt.Errorf("%.16q appears twice in the token", name)
		case name != folded && registeredClaims[folded]:
			return fmt.Errorf("%.16q must be written as %s", name, folded)
		}
		seen[name] = true
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return err
		}
	}
	return nil
}
