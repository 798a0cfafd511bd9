// Package versions parses the versions of a service, and selects among them by a constraint such as ^1.2. It works on version strings only,
// and not on instances.
package versions

import (
	"fmt"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// Latest selects the highest version by semver's precedence, in which a pre-release is lower than its release.
const Latest = "latest"

// Choice is a rule that selects among the versions of a service. The zero value selects everything, including instances without a
// version.
type Choice struct {
	latest bool
	// constraint is the range of versions to select. It is nil when all versions are selected, or only the latest version.
	constraint *semver.Constraints
}

// Parse parses [Latest], a version, or a constraint such as ^1.2. The empty text selects everything. An error begins with "must be",
// so that the caller can put the name of a setting before it.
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

// Select returns the indexes of the versions in all that match the rule c. An invalid version matches only the zero Choice, which
// selects everything.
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

// Canonical returns a version in semver's canonical form: v1.2 becomes 1.2.0, and 2026.01.05 becomes 2026.1.5. If the text is not a
// version, Canonical returns it unchanged, and false.
func Canonical(text string) (string, bool) {
	if v := parseVersion(text); v != nil {
		return v.String(), true
	}
	return text, false
}

// parseVersion parses a semantic version, and returns nil if the text is not a version. A number without a dot needs the prefix "v".
// Otherwise a commit such as 1234567, or a date such as 2026-01-05, would count as the latest version.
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
	v, _ := semver.StrictNewVersion(loose.String()) // nil if earlier releases could not parse it
	return v
}
