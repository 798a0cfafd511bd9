package org

import "holon/transport/contract"

// Changed is the event about an organisation, an invitation or a key. It has only that ID, which is also its key.
type Changed struct {
	ID string `json:"id"`
}

// MemberChanged is the event about a person. Its key is User. Roles are the person's roles after the change.
type MemberChanged struct {
	User  string   `json:"user"`
	Roles []string `json:"roles,omitempty"`
}

// These topics have the organisation as their tenant.
var (
	WasCreated = newTopic("org.created")
	WasRenamed = newTopic("org.renamed")
	// SecondFactorWasSet is published when the organisation begins or ceases to require a second factor.
	SecondFactorWasSet = newTopic("org.second_factor_set")

	MemberHasJoined  = newMemberTopic("org.member_joined")
	RolesWereChanged = newMemberTopic("org.roles_changed")
	MemberHasLeft    = newMemberTopic("org.member_left")
	// AccountWasDeleted is published once in each organisation that the account has ever belonged to.
	AccountWasDeleted = newMemberTopic("org.account_deleted")

	InvitationWasCreated = newTopic("org.invitation_created")
	InvitationWasRevoked = newTopic("org.invitation_revoked")
	KeyWasCreated        = newTopic("org.key_created")
	KeyWasRevoked        = newTopic("org.key_revoked")
)

// These topics have no tenant, so that the erasure leaves them. WasDeleted is published when all access has ended, and WasErased when every
// module has erased the organisation's data.
var (
	WasDeleted = newTopic("org.deleted")
	WasErased  = newTopic("org.erased")
)

func newTopic(name string) contract.Topic[Changed] {
	return contract.Topic[Changed]{Name: name, Schema: 1, Key: func(c Changed) string { return c.ID }}
}

func newMemberTopic(name string) contract.Topic[MemberChanged] {
	return contract.Topic[MemberChanged]{Name: name, Schema: 1, Key: func(c MemberChanged) string { return c.User }}
}
