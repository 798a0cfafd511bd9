package service

import (
	"context"
	"fmt"

	"holon/modules/mail"
	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/modules/user"
	"holon/transport/status"
)

const invitationText = `%s invites you to join the organisation "%s". To accept, open this link:

%s

The link works once, until %s. If you did not expect this mail, you can ignore it.
`

// MailInvitation is the job that sends an invitation's link. It makes the token itself, so that nothing but the mail has it. If the job
// runs again, only the link in the newer mail works.
func (s *Service) MailInvitation(ctx context.Context, e org.Changed, sender mail.Sender) error {
	var invitation org.Invitation
	var name, hostName string
	err := s.db.QueryRowContext(ctx, `SELECT i.email, i.invited_by, i.expires_at, i.host, o.name
		FROM invitations i JOIN orgs o ON o.org = i.org WHERE i.id = $1 AND i.expires_at > $2 AND NOT o.is_deleted`, e.ID, now()).
		Scan(&invitation.Email, &invitation.InvitedBy, &invitation.ExpiresAt, &hostName, &name)
	if err != nil {
		return ifNoRows(err, nil) // the invitation has ended meanwhile
	}
	if hostName, err = s.ownHostName(ctx, hostName); err != nil {
		return err
	}
	page, err := s.invitationPage(ctx, hostName)
	if err != nil {
		return err
	}
	if page == "" {
		return status.New(status.Unavailable, "", "this node cannot mail an invitation: set user.url")
	}
	inviter, err := s.describeInviter(ctx, invitation.InvitedBy)
	if err != nil {
		return err
	}
	token := secret.NewToken()
	if err := s.exec(ctx, `UPDATE invitations SET digest = $2 WHERE id = $1`, e.ID, secret.Digest(token)); err != nil {
		return err
	}
	return sender.Send(ctx, mail.Message{
		To:      []string{invitation.Email},
		Subject: fmt.Sprintf(`Invitation to "%s"`, name),
		Text:    fmt.Sprintf(invitationText, inviter, name, page+"#token="+token, invitation.ExpiresAt.Format("2 January 2006, 15:04 MST")),
	})
}

func (s *Service) describeInviter(ctx context.Context, id string) (string, error) {
	found, err := s.profiles.FindProfiles(ctx, user.ProfilesRequest{IDs: []string{id}})
	if len(found.Items) == 0 {
		return "An admin", err
	}
	return fmt.Sprintf(`"%s" (%s)`, found.Items[0].Name, found.Items[0].Email), nil
}
