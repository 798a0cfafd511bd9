package settings

import (
	"regexp"
	"strings"

	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
)

const possibleSecretWarning = `enters the image, but a parameter or user name in it may be a secret: if so, move it to a setting with the tag secret:"true"`

var (
	// queryParameters matches the name of a URL's parameter with its separator, and the value.
	queryParameters = regexp.MustCompile(`[?&]([\w.-]+)=([^?&#\s"]*)`)
	// secretParameterNames matches the names that have no other use than for a secret. Names such as key, token and sort_key have.
	secretParameterNames = regexp.MustCompile(`(?i)(password|secret|(api|access|secret|private|subscription|scram_\w+)[_.-]?key|` +
		`(api|access|auth|bearer|private|refresh|security)[_.-]?token|x-(amz|goog)-signature)$`)
	// harmlessValues matches a switch, as in show_password=false, or a placeholder, as in api_key={key}.
	harmlessValues = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|0|1|\$?\{.*\})$`)
	// usersWithoutPassword matches the user in ssh://git@host. Such a name is sometimes a token.
	usersWithoutPassword = regexp.MustCompile(`://([^:@/\s"]*)@`)
	// passwordLookalikes matches texts that have the form user:password@host:port by chance: an image's digest, and a person's address.
	passwordLookalikes = regexp.MustCompile(`@sha\d+:|\b(sips?|mailto|xmpp):[\w.+-]+@`)
)

// mayHoldSecret reports whether a value was masked, because of its tag or its form. Three stars that the user has written do not count.
func mayHoldSecret(e loader.Entry) bool {
	refilled := strings.ReplaceAll(e.Value, "***", strings.Repeat("a", 16))
	return refilled != e.Value && (e.Secret || redact.Secrets(refilled) != refilled)
}

// isMaskedOnAGuess reports whether redact.Secrets masks text only out of caution, which costs nothing in a log. It removes the
// grounds for each such guess, and checks that nothing is left to mask. The values stay, because they may be tokens of a known form.
func isMaskedOnAGuess(text string) bool {
	if redact.Secrets(text) == text {
		return false // the setting was masked for a reason that its text does not show
	}
	text = queryParameters.ReplaceAllStringFunc(text, func(parameter string) string {
		name, value, _ := strings.Cut(parameter[1:], "=")
		if secretParameterNames.MatchString(name) && !harmlessValues.MatchString(value) {
			return parameter
		}
		return parameter[:1] + "name=" + value
	})
	text = usersWithoutPassword.ReplaceAllString(text, "://$1/")
	text = passwordLookalikes.ReplaceAllString(text, "/")
	return redact.Secrets(text) == text
}

// unmaskedText returns the configuration file with only one setting left. An entry's own value is masked, and so does not show what
// kind of secret it had.
func unmaskedText(l *loader.Loaded, key string) string {
	var others []string
	for _, e := range l.Entries() {
		if isEnclosingList := strings.HasPrefix(key, e.Key+"["); e.Key != key && !isEnclosingList {
			others = append(others, e.Key)
		}
	}
	text, _ := l.FileWithout(others...) // without a text, the setting is refused
	return string(text)
}
