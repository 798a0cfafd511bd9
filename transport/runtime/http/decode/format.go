package decode

import (
	"net/http"
	"net/mail"
	"net/netip"
	"net/url"
	"regexp"
	"regexp/syntax"
	"strings"
	"time"
	"uuid"

	"github.com/danielgtaylor/huma/v2/validation"
)

// format is a value of the tag format. The zero format accepts every text, as JSON Schema does for a name that it does not know.
type format struct {
	isValid func(string) bool
	message string
}

// timeLayouts has the formats that a time.Time can have.
var timeLayouts = map[string]string{"date-time": time.RFC3339, "date-time-http": http.TimeFormat, "date": time.DateOnly, "time": time.TimeOnly}

var (
	emailFormat        = format{isEmail, withoutCause(validation.MsgExpectedRFC5322Email)}
	hostnameFormat     = format{isHostname, validation.MsgExpectedRFC5890Hostname}
	uriFormat          = format{isURI, withoutCause(validation.MsgExpectedRFC3986URI)}
	uriReferenceFormat = format{parses(url.Parse), withoutCause(validation.MsgExpectedRFC3986URI)}
	base64Format       = format{matches(`[a-zA-Z0-9+/_-]*=*`), validation.MsgExpectedBase64String}
)

var formats = map[string]format{
	"date-time":             {hasLayout(time.RFC3339), validation.MsgExpectedRFC3339DateTime},
	"date-time-http":        {hasLayout(time.RFC1123), validation.MsgExpectedRFC1123DateTime},
	"date":                  {hasLayout(time.DateOnly), validation.MsgExpectedRFC3339Date},
	"time":                  {isTimeOfDay, validation.MsgExpectedRFC3339Time},
	"duration":              {parses(time.ParseDuration), withoutCause(validation.MsgExpectedDuration)},
	"email":                 emailFormat,
	"idn-email":             emailFormat,
	"hostname":              hostnameFormat,
	"idn-hostname":          hostnameFormat,
	"ip":                    {parses(netip.ParseAddr), validation.MsgExpectedRFCIPAddr},
	"ipv4":                  {isIPv4, validation.MsgExpectedRFC2673IPv4},
	"ipv6":                  {isIPv6, validation.MsgExpectedRFC2373IPv6},
	"uri":                   uriFormat,
	"iri":                   uriFormat,
	"uri-reference":         uriReferenceFormat,
	"iri-reference":         uriReferenceFormat,
	"uri-template":          {matches(`(?:[^{}]|\{[^{}]+\})*`), validation.MsgExpectedRFC6570URITemplate},
	"uuid":                  {parses(uuid.Parse), withoutCause(validation.MsgExpectedRFC4122UUID)},
	"json-pointer":          {matches(jsonPointer), validation.MsgExpectedRFC6901JSONPointer},
	"relative-json-pointer": {matches(`(?:0|[1-9][0-9]*)(?:#|` + jsonPointer + `)`), validation.MsgExpectedRFC6901RelativeJSONPointer},
	"regex":                 {isRegexp, withoutCause(validation.MsgExpectedRegexp)},
}

const jsonPointer = `(?:/(?:[^~/]|~[01])*)*`

// withoutCause returns one of huma's messages without the parser's error, which would repeat the value.
func withoutCause(message string) string { return strings.TrimSuffix(message, ": %v") }

func parses[T any](parse func(string) (T, error)) func(string) bool {
	return func(text string) bool {
		_, err := parse(text)
		return err == nil
	}
}

func matches(pattern string) func(string) bool {
	return regexp.MustCompile(`^` + pattern + `$`).MatchString
}

func hasLayout(layout string) func(string) bool {
	return parses(func(text string) (time.Time, error) { return time.Parse(layout, text) })
}

func isTimeOfDay(text string) bool {
	return hasLayout(time.TimeOnly)(text) || hasLayout(time.TimeOnly+"Z07:00")(text)
}

// maxEmail is the length of the longest local part and domain, in bytes.
const maxEmail = 64 + 1 + 255

// isEmail accepts a bare address, without a name or a comment.
func isEmail(text string) bool {
	if len(text) > maxEmail {
		return false
	}
	parsed, err := mail.ParseAddress(text)
	return err == nil && parsed.Address == strings.TrimSpace(text)
}

const hostnameLabel = `[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?`

var hasHostnameLabels = matches(hostnameLabel + `(?:\.` + hostnameLabel + `)*`)

func isHostname(text string) bool { return len(text) <= 255 && hasHostnameLabels(text) }

func isIPv4(text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && address.Is4()
}

func isIPv6(text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && address.Is6() && !address.Is4In6()
}

func isURI(text string) bool {
	parsed, err := url.Parse(text)
	return err == nil && parsed.IsAbs()
}

// maxRegexp is the length of the longest regular expression, in bytes. Its tree takes a thousand times as much memory.
const maxRegexp = 4096

// caseFlag matches the flag i of a regular expression, with which a wide range of characters takes long to parse.
var caseFlag = regexp.MustCompile(`(\(\?[msU-]*)i[imsU-]*`)

func isRegexp(text string) bool {
	if len(text) > maxRegexp {
		return false
	}
	_, err := syntax.Parse(caseFlag.ReplaceAllString(text, "${1}s"), syntax.Perl)
	return err == nil
}
