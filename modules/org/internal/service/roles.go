package service

import (
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"

	"holon/modules/org"
	"holon/transport/status"
)

// roleSet is a sorted set of roles. A column holds it as one text.
type roleSet []string

func newRoleSet(roles ...string) roleSet {
	return slices.Compact(slices.Sorted(slices.Values(roles)))
}

func (r roleSet) isOwner() bool { return slices.Contains(r, org.Owner) }
func (r roleSet) isAdmin() bool { return r.isOwner() || slices.Contains(r, org.Admin) }

func (r roleSet) with(roles ...string) roleSet { return newRoleSet(slices.Concat(r, roles)...) }

func (r roleSet) without(roles ...string) roleSet {
	return slices.DeleteFunc(slices.Clone(r), func(role string) bool { return slices.Contains(roles, role) })
}

// Value implements driver.Valuer.
func (r roleSet) Value() (driver.Value, error) { return strings.Join(r, " "), nil }

// Scan implements sql.Scanner.
func (r *roleSet) Scan(value any) error {
	text, ok := value.(string)
	if !ok {
		return fmt.Errorf("a column of roles holds a %T", value)
	}
	*r = strings.Fields(text)
	return nil
}

// scanRoles returns the destination with which a column of roles fills a field of the contract.
func scanRoles(field *[]string) *roleSet { return (*roleSet)(field) }

// memberRoles validates the roles that a member is to get.
func (s *Service) memberRoles(requested []string) (roleSet, error) {
	return parseRoles(requested, append([]string{org.Owner, org.Admin}, s.config.Roles...))
}

func parseRoles(requested, allowed []string) (roleSet, error) {
	for _, role := range requested {
		if !slices.Contains(allowed, role) {
			return nil, status.New(status.Invalid, "unknown_role", "%.64q is not one of the possible roles %q", role, allowed).
				WithField("roles", "has an unknown role")
		}
	}
	return newRoleSet(requested...), nil
}
