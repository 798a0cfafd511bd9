package adminapi

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/move"
	"holon/transport/status"
	"holon/transport/web"
)

// MoveHandler has this node's part in the moves of modules.
type MoveHandler struct {
	Source  *move.Source
	Target  *move.Target
	Journal *move.Journal
	View    func() *cluster.View
}

// mountMoves adds what a node does as the source or the target of a move.
func (h *MoveHandler) mountMoves(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("GET "+admin.MovesPath, told(func(*http.Request) (any, error) { return h.Journal.All(), nil }))
	mux.HandleFunc("POST "+admin.MoveOfferPath, auth.verb("move offer", ordered(h.Source.Offer)))
	mux.HandleFunc("POST "+admin.MoveExpectPath, auth.verbSaying(expectedMove, "move expect", ordered(h.Target.Expect)))
	mux.HandleFunc("POST "+admin.MoveBeginPath, auth.verb("move begin", ordered(h.Source.Begin)))
	mux.HandleFunc("POST "+admin.MoveCancelPath, auth.verb("move cancel", ordered(h.Source.Cancel)))
	mux.HandleFunc("POST "+admin.MoveAdoptPath, auth.verb("move adopt", ordered(func(ctx context.Context, o admin.MoveRequest) (admin.MovePlan, error) {
		return move.Adopt(ctx, h.Source, h.Target, o)
	})))
}

// expectedMove is what the log says of an expectation, which also has settings.
func expectedMove(order []byte) string {
	var e admin.MoveExpectation
	_ = json.Unmarshal(order, &e) // the verb has read it
	return fmt.Sprintf("module %.64q from node %.64q, id %.64q", e.Offer.Module, e.Offer.From, e.ID)
}

// serveMove is the verb.
func (h *MoveHandler) serveMove(auth *Auth, forward *forwarder) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		by, _ := auth.trusted(r)
		auth.verb("move", ordered(func(ctx context.Context, o admin.MoveRequest) (admin.MovePlan, error) {
			return mover{forward: forward, by: by, order: o, view: h.View()}.run(ctx)
		}))(w, r)
	}
}

// mover carries out a MoveOrder: it finds the source, and brings it together with the target. It has no part in the move after that.
type mover struct {
	forward *forwarder
	by      string
	order   admin.MoveRequest
	view    *cluster.View
}

func refuseMove(next, format string, args ...any) error {
	return status.New(status.Conflict, "move_refused", format, args...).With(status.DetailHint, next)
}

func (m mover) run(ctx context.Context) (plan admin.MovePlan, err error) {
	o, holders := m.order, nodeNames(nodesWithModule(m.view, m.order.Module))
	if o.Module == "" || o.To == "" || o.From == o.To {
		return plan, status.New(status.Invalid, "", "a move needs a module, and a node to move to that differs from the one to move from")
	}
	target, known := m.view.Node(o.To)
	var waits bool
	switch plain := known && len(holders) == 1 && holders[0] != o.To; {
	case plain:
	case o.Force:
		waits, err = m.checkNewest(m.survey(ctx))
	default:
		plan, err = m.unfinished(m.survey(ctx))
	}
	if plan.Running || err != nil {
		return plan, err
	}
	switch there, has := target.Module(o.Module); {
	case !known:
		return plan, status.New(status.NotFound, "no_such_node", "unknown node %.64q: the cluster has %s", o.To, strings.Join(nodeNames(m.view.Nodes), ", ")).
			With(status.DetailHint, "start a node that waits for modules: holon run -m none --join ADDRESS")
	case len(holders) == 0 || o.Force && (!has || waits):
		return plan, m.post(ctx, o.To, admin.MoveAdoptPath, o, &plan)
	case has && !slices.Contains(holders, o.From) && there.State == cluster.Starting:
		return plan, refuseMove("holon health says why; holon restart "+o.Module+" "+o.To+" starts it", "node %s has module %s already, but it does not run", o.To, o.Module)
	case has && !slices.Contains(holders, o.From):
		return admin.MovePlan{Module: o.Module, From: o.To, To: o.To, Kind: admin.MoveNothing}, nil
	case o.From != "" && !slices.Contains(holders, o.From):
		return plan, refuseMove("leave out --from, or name one of these", "module %s runs on %s, and not on node %s", o.Module, strings.Join(holders, ", "), o.From)
	case o.From != "":
		return m.begin(ctx, o.From)
	case len(holders) > 1:
		return plan, refuseMove(fmt.Sprintf("say which one moves: holon move %s --from %s --to %s", o.Module, holders[0], o.To),
			"module %s runs on several nodes: %s", o.Module, strings.Join(holders, ", "))
	default:
		return m.begin(ctx, holders[0])
	}
}

// begin has both nodes check the move and, unless it is a dry run, start it.
func (m mover) begin(ctx context.Context, from string) (plan admin.MovePlan, err error) {
	var e admin.MoveExpectation
	if err := m.post(ctx, from, admin.MoveOfferPath, m.order, &e.Offer); err != nil {
		return plan, err
	}
	if e.Offer.Running != nil {
		return *e.Offer.Running, nil
	}
	// Neither node need be an operator, so what they answer must not decide which module goes where.
	e.Offer.Module, e.Offer.From = m.order.Module, from
	if !m.order.DryRun {
		e.ID = rand.Text()
	}
	if err := m.post(ctx, m.order.To, admin.MoveExpectPath, e, &plan); err != nil || m.order.DryRun {
		return plan, err
	}
	plan.ID, plan.Module, plan.From, plan.To = e.ID, m.order.Module, from, m.order.To
	return plan, m.post(ctx, from, admin.MoveBeginPath, plan, &plan)
}

// surveyTimeout is how long nodes have to list their moves.
const surveyTimeout = 2 * time.Second

// survey returns the moves of the module that have begun and not ended, as each node has them.
func (m mover) survey(ctx context.Context) []admin.Move {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	// The errors are dropped: a node that does not respond counts as having no moves.
	lists, _ := queryNodes(m.view.Nodes, func(n cluster.Node) (moves []admin.Move, err error) {
		err = m.ask(ctx, n.Name, admin.ForwardedRequest{Method: http.MethodGet, Path: admin.MovesPath}, &moves)
		return moves, err
	})
	return slices.DeleteFunc(slices.Concat(lists...), func(open admin.Move) bool {
		return open.Module != m.order.Module || open.Step.Ended() || open.Step == admin.MoveExpected
	})
}

// checkNewest refuses a force where the latest move has left all data on another node. It reports whether the target is part of that move.
func (m mover) checkNewest(all []admin.Move) (waits bool, err error) {
	o := m.order
	slices.SortFunc(all, func(a, b admin.Move) int { return b.StartedAt.Compare(a.StartedAt) })
	for _, open := range all {
		switch {
		case open.Step == admin.MoveCopying || open.Step == admin.MoveHolding:
		case open.From == o.To || open.To == o.To:
			return true, nil
		case open.Kind != admin.MoveNoFiles:
			node := open.To
			if open.Step == admin.MoveHandedOver {
				node = open.From
			}
			return false, refuseMove(fmt.Sprintf("holon move %s --to %s --force; to use an older copy, stop node %s first", o.Module, node, node),
				"node %s has a newer copy of %s, from a move that has not ended", node, o.Module)
		}
	}
	return false, nil
}

// unfinished returns the plan of the move that was ordered if that is under way, and an error if another is.
func (m mover) unfinished(all []admin.Move) (plan admin.MovePlan, err error) {
	for _, open := range all {
		switch o := m.order; {
		case open.To == o.To && (o.From == "" || o.From == open.From):
			return admin.MovePlan{ID: open.ID, Module: open.Module, From: open.From, To: open.To, Kind: open.Kind, Bytes: open.CopiedBytes + open.RemainingBytes, Running: true}, nil
		case open.Kind == admin.MoveNoFiles: // other instances may move meanwhile
		case open.Error != "":
			err = refuseMove(open.Hint, "a move of %s has not ended: %s", o.Module, open.Error)
		default:
			err = refuseMove("try again when that has ended", "module %s is moving from node %s to node %s", o.Module, open.From, open.To)
		}
	}
	return plan, err
}

func (m mover) post(ctx context.Context, node, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return move.UntilKnown(ctx, func() error {
		return m.ask(ctx, node, admin.ForwardedRequest{Method: http.MethodPost, Path: path, Body: body}, out)
	})
}

// ask makes a request to the admin port of a node, and returns its problem as an error.
func (m mover) ask(ctx context.Context, node string, r admin.ForwardedRequest, out any) error {
	r.Requester = m.by
	reply, err := m.forward.desk(ctx, node, r, r.Method != http.MethodGet)
	if tooOld(err) {
		return move.TooOld(node)
	}
	if err != nil {
		return aboutNode(err)
	}
	if reply.Status == http.StatusOK {
		return json.Unmarshal(reply.Body, out)
	}
	var p web.Problem
	if err := json.Unmarshal(reply.Body, &p); err != nil {
		return fmt.Errorf("read the answer of node %s: %w", node, err)
	}
	e := status.New(status.FromHTTP(reply.Status), p.Code, "%s", p.Detail)
	if p.Hint != "" {
		e = e.With(status.DetailHint, p.Hint)
	}
	return e
}
