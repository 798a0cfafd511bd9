// Package versions says which of several versions of a service are meant. It knows no instances, and nothing of how they are
// reached.
package versions

import (
	"fmt"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// Latest chooses the greatest version there is, by semver's precedence: pre-releases come before their release.
const Latest = "latest"

// Choice is a choice among the versions of a service. The zero value chooses all, also what has none.
type Choice struct {
	latest bool
	// constraint is nil where any version will do.
	constraint *semver.Constraints
}

// Parse reads Latest, a version or a constraint such as ^1.2; "" chooses all. The error says what it must be.
func Parse(text string) (Choice, error) {
	switch {
	case text == "":
		return Choice{}, nil
	case strings.EqualFold(text, Latest):
		return Choice{latest: true}, nil
	}
	constraint, err := semver.NewConstraint(text)
	if err != nil {
		return Choice{}, fmt.Errorf("must be %s, a version such as 1.2.0 or a constraint such as ^1.2, not %.80q", Latest, text)
	}
	return Choice{constraint: constraint}, nil
}

// Select returns the indexes of the versions that are chosen. What is no version is chosen only where all are.
func (c Choice) Select(all []string) (chosen []int) {
	var greatest *semver.Version
	for i, text := range all {
		v := parseVersion(text)
		switch {
		case !c.latest && c.constraint == nil:
			chosen = append(chosen, i)
		case v == nil:
		case c.latest && (greatest == nil || v.GreaterThan(greatest)):
			greatest, chosen = v, []int{i}
		case c.latest && v.Equal(greatest), !c.latest && c.constraint.Check(v):
			chosen = append(chosen, i)
		}
	}
	return chosen
}

// Canonical returns a version as semver writes it: v1.2 is 1.2.0, and 2026.01.05 is 2026.1.5. For a text that is not a version, it returns
// the text and false.
func Canonical(text string) (string, bool) {
	if v := parseVersion(text); v != nil {
		return v.String(), true
	}
	return text, false
}

// parseVersion returns nil for a text that is not a version. A number without a dot needs a v, so that a commit such as 1234567 or a date such as
// 2026-01-05 is not taken for the latest version.
func parseVersion(text string) *semver.Version {
	if v, err := semver.StrictNewVersion(text); err == nil {
		return v
	}
	if !strings.HasPrefix(text, "v") && !strings.HasPrefix(strings.TrimLeft(text, "0123456789"), ".") {
		return nil
	}
	loose, err := semver.NewVersion(text)
	if err != nil {
		return nil
	}
	v, _ := semver.StrictNewVersion(loose.String()) // nil if earlier releases could not read it
	return v
}
