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

	"github.com/golang-jwt/jwt/v5"
)

// claims are a token's. Those with a meaning of our own are read from all by their exact names.
type claims struct {
	jwt.RegisteredClaims
	raw map[string]json.RawMessage
}

// UnmarshalJSON reads the claims. Times must be numbers: the JWT library takes texts for numbers, too, and
// what it makes of numbers beyond all times differs from machine to machine.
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

// isValidTimestamp reports whether a value is a number from 0 to the year 33658. It may have a fraction and an exponent.
func isValidTimestamp(value json.RawMessage) bool {
	seconds, err := strconv.ParseFloat(string(value), 64)
	return err == nil && !math.Signbit(seconds) && seconds < 1e12
}

// find returns a claim by its name or, where there is none of that name, by its path: realm_access.roles is roles in
// realm_access. It is nil for a claim that is not there.
func (c *claims) find(name string) json.RawMessage {
	return findByPath(c.raw, name, maxClaimDepth)
}

// maxClaimDepth is how deep a claim may lie.
const maxClaimDepth = 5

// findByPath finds a claim by its path in an object. A name on the way may have dots itself, as clients of Keycloak do.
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

// stringList returns the texts of a claim that is a list or one text, none for a claim that is not there.
func (c *claims) stringList(name string) ([]string, error) {
	items, err := c.items(name)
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

// items decodes a claim as a list. A single value becomes a list of one, and a missing or null claim an empty list.
func (c *claims) items(name string) ([]any, error) {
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

// roles returns the roles of a claim: a text, an object with roles as its keys, or a list of either.
func (c *claims) roles(name string) (roles []string, err error) {
	items, err := c.items(name)
	for _, item := range items {
		switch item := item.(type) {
		case string:
			roles = append(roles, item)
		case map[string]any:
			for role, grant := range item {
				if grantsRole(grant) {
					roles = append(roles, role)
				}
			}
		default:
			return nil, errors.New("a role is neither a string nor the key of an object")
		}
	}
	return roles, err
}

// grantsRole reports whether the value under a role's name gives the role: true, or the organisations that have granted it.
func grantsRole(value any) bool {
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

// scopes returns the scopes of a claim: a list, or a text with blanks between (RFC 6749, 3.3). A scope of a list that
// has a blank inside would become two as soon as somebody writes them all in one line.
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

// isPrintableASCII reports whether a text is of printable ASCII alone, which means the same in every header, log and name.
func isPrintableASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// registeredClaims are the claims that the JWT library reads. The JSON decoder would take them in capitals too; a JWT's names
// mean something only as they are.
var registeredClaims = map[string]bool{
	"iss": true, "sub": true, "aud": true, "exp": true, "nbf": true, "iat": true, "jti": true,
}

// unverifiedIssuer refuses what the parser lets pass and other programs may read in another way: line breaks inside the
// base64 and, in header and claims, anything but a JSON object with distinct names. It returns what the claims say in
// iss, in which nobody is to believe yet.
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
		if err := checkMemberNames(raw); err != nil {
			return "", err
		}
	}
	var c struct {
		Issuer string `json:"iss"`
	}
	err = json.Unmarshal(raw, &c)
	return c.Issuer, err
}

// checkMemberNames looks at the names of an object; whether all of it is JSON is seen when it is decoded.
func checkMemberNames(raw []byte) error {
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
