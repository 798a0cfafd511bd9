package profilefx

import (
	"context"
	"database/sql"

	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/profile"
	"conduit/query"
)

func (s *service) Get(ctx context.Context, r profile.GetRequest) (profile.Profile, error) {
	found, err := s.Find(ctx, profile.Query{Username: r.Username})
	if err != nil {
		return profile.Profile{}, err
	}
	for _, p := range found.ByID {
		return p, nil
	}
	return profile.Profile{}, api.FieldError(status.NotFound, "profile", "not found")
}

func (s *service) Follow(ctx context.Context, r profile.FollowRequest) (profile.Profile, error) {
	statement := "DELETE FROM follows WHERE follower = ? AND followed IN (SELECT id FROM profiles WHERE username = ?)"
	if r.Follow {
		statement = "INSERT INTO follows (follower, followed) SELECT ?, id FROM profiles WHERE username = ? ON CONFLICT DO NOTHING"
	}
	if _, err := s.db.ExecContext(ctx, statement, contract.PrincipalOf(ctx).Subject, r.Username); err != nil {
		return profile.Profile{}, err
	}
	return s.Get(ctx, profile.GetRequest{Username: r.Username})
}

// maxFindResults is how many profiles Find returns at most.
const maxFindResults = 10_000

func (s *service) Find(ctx context.Context, r profile.Query) (profile.FindResult, error) {
	args := []any{contract.PrincipalOf(ctx).Subject}
	where := "follower IS NOT NULL"
	if !r.Followed {
		args = append(args, r.Username)
		where = "username = ? OR id IN (" + query.Placeholders(r.IDs, &args) + ")"
	}
	found := profile.FindResult{ByID: map[string]profile.Profile{}}
	return found, query.EachRow(ctx, s.db, `SELECT id, username, bio, image, follower IS NOT NULL
		FROM profiles LEFT JOIN follows ON followed = id AND follower = ? WHERE `+where+" LIMIT ?", append(args, maxFindResults), func(row *sql.Rows) error {
		var id string
		var p profile.Profile
		err := row.Scan(&id, &p.Username, &p.Bio, &p.Image, &p.Following)
		found.ByID[id] = p
		return err
	})
}
