package timeline

import (
	"encoding/json"
	"mime"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/configs/runtime/redact"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tracedetail"
)

const (
	mask = "***"
	// maxTextBytes limits an SQL statement, an error and a log line.
	maxTextBytes = 4 << 10
)

// secretWords are the words that suggest a secret in a name, such as new_password or X-Api-Key.
var secretWords = []string{"pass", "password", "passwd", "passphrase", "passcode", "pwd", "secret", "token", "key", "link", "credential", "authorization",
	"signature", "cookie", "otp", "jwt", "hash", "cvc", "cvv", "cardnumber", "card_number", "sessionid", "session_id", "_pin",
	"recovery_code", "recoverycode", "backup_code", "backupcode", "refresh"}

// secretNames suggest a secret only as a whole name. A QR code may hold the secret of a second factor, and a ticket that of a sign-in.
var secretNames = []string{"pin", "sig", "session", "qr", "ticket"}

var (
	anySecretWord = "(?:" + strings.Join(secretWords, "|") + ")"
	// secretName also matches a plural, and a further word as in password_confirmation or passwordconfirm.
	secretName = regexp.MustCompile(`(?i:password)|(?i:` + anySecretWord + `s?)(?:$|[^a-z])`)
	// tokenLike matches a long segment of a path, unless it consists of lower-case words or is a UUID.
	tokenLike = regexp.MustCompile(`^(?:\w{20,}|[\w=.~-]*[A-Z][\w=.~-]{18,})$`)
	// plainSegment matches the segments of a path that are too simple for a token: words, a version or a small number.
	plainSegment = regexp.MustCompile(`^(?:(?:[a-z]{0,15}|v\d)[._-])*(?:[a-z]{0,15}\d?|(?:[A-Z][a-z]{2,})+|\d{1,3})$`)
	uuidSegment  = regexp.MustCompile(`/[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
	publicCode   = regexp.MustCompile(`^(?:zip|post|postal|country|currency|language|bar|product)_?code$`)
)

// textSecrets recognize secrets in free text. The first group of each pattern is kept. To save time, a pattern runs only if the text
// contains one of its markers, in any case.
var textSecrets = []struct {
	markers []string
	pattern *regexp.Regexp
}{
	{[]string{"://"}, regexp.MustCompile(`(\w+://[^\s/?#"']*[/?#])[^\s"'<>]+`)},
	{[]string{"bearer ", "basic "}, regexp.MustCompile(`(?i)(\b(?:Bearer|Basic) )[\w.~+/=-]{8,}`)},
	{secretWords, regexp.MustCompile(`(?i)(` + anySecretWord + `"?\s*[:=]\s*)"(?:[^"\\]|\\.)*"`)},
	{secretWords, regexp.MustCompile(`(?i)(` + anySecretWord + `=)[^\s"&]+`)},
	{secretWords, regexp.MustCompile(`(?i)(` + anySecretWord + `:)[^\s}][^}\n]*`)}, // a struct in the format %+v, whose values may have spaces
	// The databases and their drivers quote a value in these errors.
	{[]string{`"`, "'"}, regexp.MustCompile(`(invalid input [^:]*: |out of range: |\bvalue |driver\.Value type \S+ \(|JSON path[^']*)["'].*["']`)},
	{[]string{"unable to encode "}, regexp.MustCompile(`(unable to encode ).*`)},
}

func containsAny(text string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

func isSecretName(name string) bool {
	lower := strings.ToLower(name)
	return slices.Contains(secretNames, lower) || containsAny(lower, secretWords) && secretName.MatchString(name)
}

// isSecretInRequest also treats "code" as a secret: a client sends one-time codes under that name, but a response has error codes.
func isSecretInRequest(name string) bool {
	lower := strings.ToLower(name)
	return isSecretName(name) || strings.HasSuffix(lower, "code") && !publicCode.MatchString(lower)
}

// redactText masks the secrets in a text, and limits its length.
func redactText(text string) string { return truncate(maskSecrets(text)) }

// maskSecrets masks the secrets that can be recognized in a text. A body's values are not cut, so that the request can be sent again.
func maskSecrets(text string) string {
	text = redact.Secrets(text)
	lower := strings.ToLower(text)
	for _, secret := range textSecrets {
		if containsAny(lower, secret.markers) {
			text = secret.pattern.ReplaceAllString(text, "${1}"+mask)
		}
	}
	return text
}

func truncate(text string) string {
	if len(text) > maxTextBytes {
		text = strings.Clone(text[:maxTextBytes]) + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// RedactPaths masks the secrets in the paths of requests. It changes and returns the slice. withPrivate is true for one trace and a
// reader with the admin token.
func RedactPaths(requests []httpapi.Request, withPrivate bool) []httpapi.Request {
	for i, r := range requests {
		if withPrivate {
			requests[i].Path = redactPath(r.Path, r.Route)
		} else {
			requests[i].Path = publicPath(r)
		}
	}
	return requests
}

// publicPath masks every segment that may be a token, unless the route says what it is.
func publicPath(r httpapi.Request) string {
	return maskSegments(r.Path, r.Route, func(segment string) bool { return !plainSegment.MatchString(segment) || tokenLike.MatchString(segment) })
}

// redactPath masks less than publicPath, so that an operator can send a request again.
func redactPath(path, route string) string { return maskSegments(path, route, tokenLike.MatchString) }

// redactLink masks the secrets in a relative link, such as /invites/TOKEN or /reset?code=123.
func redactLink(link string) string {
	path, query, _ := strings.Cut(strings.Replace(link, "#", "?", 1), "?")
	return redactPath(uuidSegment.ReplaceAllString(path, "/"+mask), "") + link[len(path):len(link)-len(query)] + redactForm(query)
}

func redactExchange(x admin.KeptExchange) admin.KeptExchange {
	x.Record.Path, x.Query = redactPath(x.Record.Path, x.Record.Route), redactForm(x.Query)
	x.Request, x.Response = redactBody(x.Request, isSecretInRequest), redactBody(x.Response, isSecretName)
	return x
}

// maskSegments masks the segments of a path whose parameter in the route suggests a secret, as in /invitations/{token}. Where the route has
// no parameter, as after a 404, it masks the segments for which isToken is true.
func maskSegments(path, route string, isToken func(string) bool) string {
	segments, patterns := strings.Split(path, "/"), strings.Split(route, "/")
	for i, segment := range segments {
		pattern := patterns[min(i, len(patterns)-1)]
		isRest := strings.HasSuffix(pattern, "...}")
		isParameter := strings.HasPrefix(pattern, "{") && (i < len(patterns) || isRest)
		isSecretParameter := isParameter && isSecretInRequest(strings.Trim(pattern, "{.}"))
		hasOwnName := isParameter && !isRest
		isUnnamedToken := !hasOwnName && segment != pattern && isToken(segment)
		if isSecretParameter || isUnnamedToken {
			segments[i] = mask
		}
	}
	return redactText(strings.Join(segments, "/"))
}

// redactBody masks the secrets in JSON and in a form. It removes any other body, because secrets cannot be found there.
func redactBody(b tracedetail.Body, isSecret func(name string) bool) tracedetail.Body {
	mediaType, _, _ := mime.ParseMediaType(b.Type)
	b.Type = mediaType
	switch {
	case json.Valid([]byte(b.Text)) && strings.ContainsAny(b.Text, "{["): // curl -d sends JSON as a form
		b.Text = redactJSON(b.Text, isSecret)
	case mediaType == "application/x-www-form-urlencoded" && !strings.ContainsAny(b.Text, `{" `):
		b.Text = redactForm(b.Text)
	default:
		b.Text = ""
	}
	return b
}

// redactForm masks the secrets in a query or a URL-encoded form. The other fields stay as they were sent.
func redactForm(form string) string {
	fields := strings.Split(form, "&")
	for i, field := range fields {
		rawName, rawValue, hasValue := strings.Cut(field, "=")
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		if !hasValue && field != "" { // a link may have its token as the whole query
			fields[i] = mask
		} else if nameErr != nil || valueErr != nil || isSecretInRequest(name) || maskSecrets(value) != value {
			fields[i] = rawName + "=" + mask
		}
	}
	return strings.Join(fields, "&")
}

// redactJSON masks the members whose names are secret, and the secrets in all strings. It returns "" for invalid JSON.
func redactJSON(text string, isSecret func(name string) bool) string {
	var document any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&document) != nil {
		return ""
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(redactValue(document, isSecret)) // it was decoded from JSON
	return strings.TrimSpace(out.String())
}

func redactValue(value any, isSecret func(name string) bool) any {
	switch v := value.(type) {
	case string:
		if strings.HasPrefix(v, "/") && len(v) < maxTextBytes && !strings.ContainsAny(v, " \n") {
			v = redactLink(v)
		}
		return maskSecrets(v)
	case []any:
		for i := range v {
			v[i] = redactValue(v[i], isSecret)
		}
	case map[string]any:
		isSecretPair := slices.ContainsFunc([]any{v["name"], v["key"], v["field"], v["type"], v["path"]}, func(label any) bool {
			text, _ := label.(string)
			return isSecret(text) // as in {"name":"password","value":"…"}
		})
		for name := range v {
			isValueOfSecretPair := isSecretPair && name == "value"
			if isSecret(name) || isValueOfSecretPair {
				v[name] = mask
			} else {
				v[name] = redactValue(v[name], isSecret)
			}
		}
	}
	return value
}
