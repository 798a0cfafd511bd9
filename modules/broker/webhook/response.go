package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"holon/transport/events"
)

const (
	// maxRetryAfter is the longest pause that a Retry-After header can cause. It is also the pause after 410 Gone.
	maxRetryAfter = time.Hour
	// maxExcerptBytes limits how much of a response's body is quoted in an error.
	maxExcerptBytes = 200
	// minSecretLength is the shortest piece of the URL or of the Authorization header that is masked in errors as a possible secret.
	minSecretLength = 8
)

// hintByStatus lists the 4xx statuses that indicate a fault of the endpoint or the settings, and not of the event. The values are
// advice for the operator.
var hintByStatus = map[int]string{
	http.StatusUnauthorized:         "check secret and authorization",
	http.StatusPaymentRequired:      "",
	http.StatusForbidden:            "check secret and authorization",
	http.StatusNotFound:             "check url",
	http.StatusMethodNotAllowed:     "check url",
	http.StatusProxyAuthRequired:    "check the proxy's credentials",
	http.StatusRequestTimeout:       "",
	http.StatusGone:                 "the receiver wants no more events: remove the outlet, or change url",
	http.StatusRequestURITooLong:    "check url",
	http.StatusUnsupportedMediaType: "try the other mode",
	http.StatusMisdirectedRequest:   "check url and tls.server_name",
	http.StatusTooEarly:             "",
	http.StatusUpgradeRequired:      "check that url begins with https://",
	http.StatusTooManyRequests:      "",
}

// responseError returns the error for a response whose status is not 2xx. affectsAll is true if other events would fail in the same
// way.
func responseError(host string, response *http.Response, excerpt string) (affectsAll bool, err error) {
	code := response.StatusCode
	hint, blamesEndpoint := hintByStatus[code]
	if code/100 == 3 {
		hint = "redirects are not followed: set url to the new address"
	}
	blamesEndpoint = blamesEndpoint || code/100 != 4
	pause := retryAfter(response.Header)
	if code == http.StatusGone {
		pause = maxRetryAfter
	}

	text := strings.TrimSpace(fmt.Sprintf("%s responded %d %s", host, code, http.StatusText(code)))
	if hint != "" {
		text += " (" + hint + ")"
	}
	if excerpt != "" {
		text += ": " + excerpt
	}
	err = errors.New(text)

	switch {
	case code == http.StatusRequestEntityTooLarge:
		return false, events.Permanent(err)
	case !blamesEndpoint:
		return false, events.Refused(err)
	case pause > 0:
		return true, events.RetryAfter(err, pause)
	case code == http.StatusTooManyRequests:
		return true, events.Throttled(err, 1)
	}
	// Status 500 does not stop the other events from being sent. Servers often respond with 500 to a single event that they cannot
	// handle.
	return code != http.StatusInternalServerError, err
}

// retryAfter returns the pause in the Retry-After header, which holds seconds or a date. It returns 0 if there is no valid header. A
// date is compared with the response's Date header, because the receiver's clock may differ from the node's.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now().Truncate(time.Second)
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}

// maskSecrets hides secrets in text by replacing pieces of the URL and of the Authorization header with "***". Error pages often
// repeat the request, as in "Cannot POST /hooks/TOKEN".
func maskSecrets(text string, u *url.URL, authorization string) string {
	parts := slices.Concat(strings.Split(u.EscapedPath(), "/"), strings.Split(u.Path, "/"), strings.Fields(authorization),
		strings.FieldsFunc(u.RawQuery, func(r rune) bool { return r == '&' || r == '=' }))
	for _, values := range u.Query() {
		parts = append(parts, values...)
	}
	for _, part := range parts {
		if len(part) >= minSecretLength {
			text = strings.ReplaceAll(text, part, "***")
		}
	}
	return text
}

// firstLine returns the start of a body's first line. It removes control characters, because the text is shown in terminals.
func firstLine(body string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(body), "\n")
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return -1
	}, strings.ToValidUTF8(line[:min(len(line), maxExcerptBytes)], ""))
}
