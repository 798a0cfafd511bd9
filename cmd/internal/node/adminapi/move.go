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

// MoveHandler serves the routes that move a module between nodes. This node may be the source, the target, or only the coordinator
// that sets up the move.
type MoveHandler struct {
	Source  *move.Source
	Target  *move.Target
	Tracker *move.ProgressTracker
	View    func() *cluster.View
}

// mount adds the routes that a node serves when a module moves to or from that node.
func (h *MoveHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("GET "+admin.MovesPath, jsonHandler(func(*http.Request) (any, error) { return h.Tracker.All(), nil }))
	mux.HandleFunc("POST "+admin.MoveOfferPath, auth.commandHandler("move offer", jsonCommand(h.Source.DescribeModuleForMove)))
	mux.HandleFunc("POST "+admin.MoveExpectPath, auth.redactedCommandHandler(redactPrepareMoveRequest, "move expect", jsonCommand(h.Target.PrepareMove)))
	mux.HandleFunc("POST "+admin.MoveBeginPath, auth.commandHandler("move begin", jsonCommand(h.Source.BeginMove)))
	mux.HandleFunc("POST "+admin.MoveCancelPath, auth.commandHandler("move cancel", jsonCommand(h.Source.Cancel)))
	mux.HandleFunc("POST "+admin.MoveAdoptPath, auth.commandHandler("move adopt", jsonCommand(func(ctx context.Context, o admin.MoveRequest) (admin.MovePlan, error) {
		return move.StartOrphanedModule(ctx, h.Source, h.Target, o)
	})))
}

// redactPrepareMoveRequest returns the audit log's text for a request that prepares a node to receive a module. The text omits the
// module's settings.
func redactPrepareMoveRequest(body []byte) string {
	var e admin.PrepareMoveRequest
	_ = json.Unmarshal(body, &e) // the command has already decoded this body
	return fmt.Sprintf("module %.64q from node %.64q, id %.64q", e.Offer.Module, e.Offer.From, e.ID)
}

// coordinatorHandler returns the handler of POST /move, which starts moving a module to another node.
func (h *MoveHandler) coordinatorHandler(auth *Auth, forward *requestForwarder) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		requester, _ := auth.authenticate(r)
		auth.commandHandler("move", jsonCommand(func(ctx context.Context, o admin.MoveRequest) (admin.MovePlan, error) {
			return moveCoordinator{forward: forward, requester: requester, request: o, view: h.View()}.run(ctx)
		}))(w, r)
	}
}

// moveCoordinator sets up the move of one module to another node. It finds the source node, prepares the target node and makes the
// source begin. The two nodes then complete the move without the coordinator.
type moveCoordinator struct {
	forward   *requestForwarder
	requester string
	request   admin.MoveRequest
	view      *cluster.View
}

func errMoveRefused(hint, format string, args ...any) error {
	return status.New(status.Conflict, "move_refused", format, args...).With(status.DetailHint, hint)
}

// run validates the request, and starts moving the module to the target node. Normally the module is on exactly one other node. If
// not, an earlier move may be unfinished, so all nodes are checked for such a move first.
func (m moveCoordinator) run(ctx context.Context) (plan admin.MovePlan, err error) {
	req, holders := m.request, nodeNames(nodesWithModule(m.view, m.request.Module))
	if req.Module == "" || req.To == "" || req.From == req.To {
		return plan, status.New(status.Invalid, "", "a move needs a module and a target node, and the target must differ from the source")
	}
	target, known := m.view.Node(req.To)
	var targetInUnfinishedMove bool
	switch isSimple := known && len(holders) == 1 && holders[0] != req.To; {
	case isSimple:
	case req.Force:
		targetInUnfinishedMove, err = m.checkNoNewerDatabaseCopy(m.listUnfinishedMoves(ctx))
	default:
		plan, err = m.findRunningMove(m.listUnfinishedMoves(ctx))
	}
	if plan.Running || err != nil {
		return plan, err
	}
	switch onTarget, has := target.Module(req.Module); {
	case !known:
		return plan, status.New(status.NotFound, "no_such_node", "unknown node %.64q: the cluster has %s", req.To, strings.Join(nodeNames(m.view.Nodes), ", ")).
			With(status.DetailHint, "start a node that waits for modules: holon run -m none --join ADDRESS")
	case len(holders) == 0 || req.Force && (!has || targetInUnfinishedMove):
		return plan, m.post(ctx, req.To, admin.MoveAdoptPath, req, &plan)
	case has && !slices.Contains(holders, req.From) && onTarget.State == cluster.Starting:
		return plan, errMoveRefused("holon health says why; holon restart "+req.Module+" "+req.To+" starts it", "node %s has module %s already, but it does not run", req.To, req.Module)
	case has && !slices.Contains(holders, req.From):
		return admin.MovePlan{Module: req.Module, From: req.To, To: req.To, Kind: admin.MoveNothing}, nil
	case req.From != "" && !slices.Contains(holders, req.From):
		return plan, errMoveRefused("leave out --from, or name one of these nodes", "module %s runs on %s, and not on node %s", req.Module, strings.Join(holders, ", "), req.From)
	case req.From != "":
		return m.startMove(ctx, req.From)
	case len(holders) > 1:
		return plan, errMoveRefused(fmt.Sprintf("name the source node: holon move %s --from %s --to %s", req.Module, holders[0], req.To),
			"module %s runs on several nodes: %s", req.Module, strings.Join(holders, ", "))
	default:
		return m.startMove(ctx, holders[0])
	}
}

// startMove starts moving the module away from sourceNode. It first fetches that node's description of the module, and has the
// target node check the description. A dry run stops after this check.
func (m moveCoordinator) startMove(ctx context.Context, sourceNode string) (plan admin.MovePlan, err error) {
	e := admin.PrepareMoveRequest{Accept: m.request.Accept}
	if err := m.post(ctx, sourceNode, admin.MoveOfferPath, m.request, &e.Offer); err != nil {
		return plan, err
	}
	if e.Offer.Running != nil {
		return *e.Offer.Running, nil
	}
	// Take the module and the source from the operator's request, not from a node's reply. A node without the right to command other
	// nodes must not decide which module moves where.
	e.Offer.Module, e.Offer.From = m.request.Module, sourceNode
	if !m.request.DryRun {
		e.ID = rand.Text()
	}
	if err := m.post(ctx, m.request.To, admin.MoveExpectPath, e, &plan); err != nil {
		return plan, err
	}
	if err := m.checkWarningsOfOldTarget(plan); err != nil || m.request.DryRun {
		return plan, err
	}
	plan.ID, plan.Module, plan.From, plan.To = e.ID, m.request.Module, sourceNode, m.request.To
	return plan, m.post(ctx, sourceNode, admin.MoveBeginPath, plan, &plan)
}

// checkWarningsOfOldTarget refuses a move whose target runs holon 0.6, and has warned instead of refusing. The target gives up a move that
// does not begin.
func (m moveCoordinator) checkWarningsOfOldTarget(plan admin.MovePlan) error {
	if plan.LossesChecked || len(plan.Warnings) == 0 || m.request.Accept.Has("warnings") {
		return nil
	}
	return errMoveRefused("choose a node without these warnings. To move anyway, run the same command with --accept warnings",
		"the move may lose something: %s", strings.Join(plan.Warnings, " "))
}

// listMovesTimeout limits the wait for other nodes to list their unfinished module moves.
const listMovesTimeout = 2 * time.Second

// listUnfinishedMoves returns the module's moves that have begun but not ended. A move appears once for each node that reports it.
func (m moveCoordinator) listUnfinishedMoves(ctx context.Context) []admin.Move {
	ctx, cancel := context.WithTimeout(ctx, listMovesTimeout)
	defer cancel()
	// The errors are dropped: a node that does not respond counts as having no moves.
	lists, _ := queryNodes(m.view.Nodes, func(n cluster.Node) (moves []admin.Move, err error) {
		err = m.call(ctx, n.Name, admin.ForwardedRequest{Method: http.MethodGet, Path: admin.MovesPath}, &moves)
		return moves, err
	})
	return slices.DeleteFunc(slices.Concat(lists...), func(open admin.Move) bool {
		return open.Module != m.request.Module || open.Step.Ended() || open.Step == admin.MoveExpected
	})
}

// checkNoNewerDatabaseCopy keeps `holon move --force` from starting a module with outdated data. It checks the latest unfinished move
// that has a complete copy, and returns an error if that copy is on a node other than the requested target.
//
// targetInUnfinishedMove is true if the requested target is the source or the target of that move.
func (m moveCoordinator) checkNoNewerDatabaseCopy(moves []admin.Move) (targetInUnfinishedMove bool, err error) {
	req := m.request
	slices.SortFunc(moves, func(a, b admin.Move) int { return b.StartedAt.Compare(a.StartedAt) })
	for _, open := range moves {
		switch {
		case open.Step == admin.MoveCopying || open.Step == admin.MoveHolding:
		case open.From == req.To || open.To == req.To:
			return true, nil
		case open.Kind != admin.MoveNoFiles:
			node := open.To
			if open.Step == admin.MoveHandedOver {
				node = open.From
			}
			return false, errMoveRefused(fmt.Sprintf("holon move %s --to %s --force; to use an older copy, stop node %s first", req.Module, node, node),
				"node %s has a newer copy of %s, from a move that has not ended", node, req.Module)
		}
	}
	return false, nil
}

// findRunningMove returns the plan of the requested move, if that is already running. It returns an error if a different move of the
// module is running.
func (m moveCoordinator) findRunningMove(moves []admin.Move) (plan admin.MovePlan, err error) {
	for _, open := range moves {
		switch req := m.request; {
		case open.To == req.To && (req.From == "" || req.From == open.From):
			return admin.MovePlan{ID: open.ID, Module: open.Module, From: open.From, To: open.To, Kind: open.Kind, Bytes: open.CopiedBytes + open.RemainingBytes, Running: true}, nil
		case open.Kind == admin.MoveNoFiles: // without files, other instances can move at the same time
		case open.Error != "":
			err = errMoveRefused(open.Hint, "a move of %s has not ended: %s", req.Module, open.Error)
		default:
			err = errMoveRefused("try again when that has ended", "module %s is moving from node %s to node %s", req.Module, open.From, open.To)
		}
	}
	return plan, err
}

// post sends a command to a node, and retries while that node is starting.
func (m moveCoordinator) post(ctx context.Context, node, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return move.RetryWhileNodeStarts(ctx, func() error {
		return m.call(ctx, node, admin.ForwardedRequest{Method: http.MethodPost, Path: path, Body: body}, out)
	})
}

// call sends an admin request to a node, and decodes the reply into out. An HTTP error response becomes a Go error.
func (m moveCoordinator) call(ctx context.Context, node string, r admin.ForwardedRequest, out any) error {
	r.Requester = m.requester
	reply, err := m.forward.send(ctx, node, r, r.Method != http.MethodGet)
	if err != nil {
		return addHintToListNodes(err)
	}
	if reply.Status == http.StatusOK {
		return json.Unmarshal(reply.Body, out)
	}
	var p web.Problem
	if err := json.Unmarshal(reply.Body, &p); err != nil {
		return fmt.Errorf("node %s sent an error that is not valid JSON: %w", node, err)
	}
	e := status.New(status.FromHTTP(reply.Status), p.Code, "%s", p.Detail)
	if p.Hint != "" {
		e = e.With(status.DetailHint, p.Hint)
	}
	return e
}
