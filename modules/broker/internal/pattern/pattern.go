// Package pattern validates and fills the placeholders in settings such as topic: "shop.{topic}".
package pattern

import (
	"regexp"
	"slices"
	"strings"

	"holon/configs"
)

// The placeholders for an event's topic and key.
const (
	Topic = "{topic}"
	Key   = "{key}"
)

// FillPlaceholders replaces the placeholders in text. It replaces the key last, because a key may itself contain "{topic}".
func FillPlaceholders(text, topic, key string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, Topic, topic), Key, key)
}

var placeholderPattern = regexp.MustCompile(`\{[^{}]*\}?|\}`)

// ValidatePlaceholders returns an error if the text of a setting has braces that are not one of the allowed placeholders.
func ValidatePlaceholders(setting, text string, allowed ...string) error {
	for _, found := range placeholderPattern.FindAllString(text, -1) {
		switch {
		case len(allowed) == 0:
			return configs.Invalid(setting, "has %s, and an inlet takes no placeholders: write the whole name", found)
		case !slices.Contains(allowed, found):
			return configs.Invalid(setting, "has the unknown placeholder %s: use %s", found, strings.Join(allowed, " or "))
		}
	}
	return nil
}
