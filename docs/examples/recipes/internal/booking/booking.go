// Package booking is the module that the samples of docs/testing.md test. A user books a seat, and a flow then charges for it, mails a
// confirmation, and mails a reminder a day later.
package booking

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"net/http"
	"time"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

//go:embed migrations
var migrations embed.FS

type seatRequest struct {
	Seat string `json:"seat" path:"seat"`
}

type booking struct {
	Seat    string `json:"seat"`
	Charges int    `json:"charges"`
}

type ticket struct {
	Seat  string `json:"seat"`
	Owner string `json:"owner"`
	Email string `json:"email"`
}

// key includes the owner, because a seat that was freed gets another ticket.
func (t ticket) key() string { return t.Seat + " " + t.Owner }

var (
	bookMethod = contract.Method[seatRequest, booking]{Name: "booking.book", Callers: []contract.Caller{contract.Gateway}}
	getMethod  = contract.Method[seatRequest, booking]{Name: "booking.get", Callers: []contract.Caller{contract.Gateway}, Idempotent: true}
	issueFlow  = steps.Flow[ticket]{Name: "booking.issue", Key: ticket.key, Deadline: 48 * time.Hour}
)

// Module returns the booking module. The program must allow it to call user.Get.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "booking", Major: 1, Methods: []contract.Described{bookMethod, getMethod}}, newService,
		modules.Database(migrations), modules.Serve(newClient, methods), modules.Routes(addRoutes),
		modules.Flow(issueFlow, (*service).issue), modules.On(user.WasDeleted, (*service).freeSeatsOf))
}

type client struct {
	book, get func(context.Context, seatRequest) (booking, error)
}

func newClient(l rpc.Link) client {
	return client{book: rpc.Bind(l, bookMethod), get: rpc.Bind(l, getMethod)}
}

func methods(s *service) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(bookMethod, s.book), rpc.Handle(getMethod, s.get)}
}

func addRoutes(a *web.API, c client) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/seats/{seat}", ID: "book-seat", Status: http.StatusCreated}, c.book)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/seats/{seat}", ID: "get-booking", Access: web.Public}, c.get)
}

type service struct {
	db     *sql.DB
	runs   *steps.Store
	sender mail.Sender
	users  user.Service
}

func newService(db *sql.DB, runs *steps.Store, sender mail.Sender, users user.Service) *service {
	return &service{db, runs, sender, users}
}

func (s *service) book(ctx context.Context, r seatRequest) (booking, error) {
	me, err := s.users.Get(ctx, user.GetRequest{ID: contract.PrincipalOf(ctx).Subject})
	if err != nil {
		return booking{}, err
	}
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if _, err := s.db.ExecContext(ctx, `INSERT INTO bookings (seat, owner) VALUES ($1, $2)`, r.Seat, me.ID); err != nil {
			return err
		}
		_, err := issueFlow.Start(ctx, s.runs, ticket{Seat: r.Seat, Owner: me.ID, Email: me.Email})
		return err
	})
	if storage.IsUnique(err) {
		return booking{}, status.New(status.Conflict, "seat_taken", "seat %s is taken", r.Seat)
	}
	return booking{Seat: r.Seat}, err
}

func (s *service) get(ctx context.Context, r seatRequest) (booking, error) {
	b := booking{Seat: r.Seat}
	err := s.db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM charges WHERE seat = $1) FROM bookings WHERE seat = $1`, r.Seat).
		Scan(&b.Charges)
	if errors.Is(err, sql.ErrNoRows) {
		return booking{}, status.New(status.NotFound, "not_booked", "seat %s is not booked", r.Seat)
	}
	return b, err
}

func (s *service) freeSeatsOf(ctx context.Context, e user.Changed) error {
	_, err := s.db.ExecContext(ctx, `DELETE FROM bookings WHERE owner = $1`, e.ID)
	return err
}

func (s *service) issue(r *steps.Run, t ticket) error {
	if err := steps.Exec(r, "charge", s.charge, t); err != nil {
		return err
	}
	if err := steps.Exec(r, "confirm", s.confirm, t); err != nil {
		return err
	}
	r.Sleep(24 * time.Hour)
	return steps.Exec(r, "remind", s.remind, t)
}

// charge stands in for a bank, which charges once for each idempotency key.
func (s *service) charge(ctx context.Context, once contract.Once, t ticket) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO charges (once, seat) VALUES ($1, $2) ON CONFLICT DO NOTHING`, once.Key, t.Seat)
	return err
}

func (s *service) confirm(ctx context.Context, _ contract.Once, t ticket) error {
	return s.sender.Send(ctx, mail.Message{To: []string{t.Email}, Subject: "You have booked " + t.Seat, Text: "Thank you."})
}

func (s *service) remind(ctx context.Context, _ contract.Once, t ticket) error {
	return s.sender.Send(ctx, mail.Message{To: []string{t.Email}, Subject: "Remember " + t.Seat, Text: "See you soon."})
}
