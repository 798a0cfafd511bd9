package office

import (
	"context"

	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// Campaign is the input of an announcement. It has each recipient once.
type Campaign struct {
	ID         string   `json:"id"`
	Recipients []string `json:"recipients"`
}

// Letter is the part of a campaign for one recipient.
type Letter struct {
	Campaign string `json:"campaign"`
	To       string `json:"to"`
	WasSent  bool   `json:"was_sent"`
}

var (
	// Announce sends a campaign's letters side by side, and returns for each recipient whether that has worked.
	Announce = steps.Flow[Campaign]{Name: "office.announce", Key: func(c Campaign) string { return c.ID }}
	// LetterHasEnded tells a campaign about one of its letters.
	LetterHasEnded = contract.Topic[Letter]{Name: "office.letter_ended", Schema: 1, Key: func(l Letter) string { return l.Campaign }}

	sendLetter = steps.Flow[Letter]{Name: "office.send_letter", Key: func(l Letter) string { return l.Campaign + "/" + l.To }}
)

// campaigns has the function and the steps of [Announce].
type campaigns struct{ *Service }

func newCampaigns(s *Service) *campaigns { return &campaigns{s} }

func (s *campaigns) announce(r *steps.Run, c Campaign) (map[string]bool, error) {
	if err := steps.Exec(r, "start letters", s.startLetters, c); err != nil {
		return nil, err
	}
	wasSent := make(map[string]bool)
	for len(wasSent) < len(c.Recipients) { // a repeated step may report a letter twice
		letter, err := steps.Await(r, LetterHasEnded, day)
		if err != nil {
			return nil, err
		}
		wasSent[letter.To] = letter.WasSent
	}
	return wasSent, nil
}

func (s *campaigns) startLetters(ctx context.Context, _ contract.Once, c Campaign) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		for _, to := range c.Recipients {
			if _, err := sendLetter.Start(ctx, s.Runs, Letter{Campaign: c.ID, To: to}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *campaigns) sendLetter(r *steps.Run, l Letter) error {
	err := steps.Exec(r, "mail", s.mailLetter, l)
	l.WasSent = err == nil
	return steps.Exec(r, "report", s.publishEnd, l)
}

func (s *campaigns) mailLetter(ctx context.Context, once contract.Once, l Letter) error {
	return s.provider(ctx, once, l.Campaign+" mail "+l.To)
}

func (s *campaigns) publishEnd(ctx context.Context, _ contract.Once, l Letter) error {
	return s.Publish(ctx, LetterHasEnded.Fact(l))
}
