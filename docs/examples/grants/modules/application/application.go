// Package application is the contract of the application module, which takes a grant application from its draft to its payout.
package application

import (
	"context"
	"strconv"
	"time"

	"holon/transport/contract"
	"holon/transport/status"
)

//go:generate go run holon/cmd/generate

// Contract names the module, and lists the topics that it publishes.
var Contract = contract.Contract{Module: "application", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{WasChanged, WasReviewed, WasDecided, DraftIsIdle}}

// The module's topics. WasChanged reports a new draft, an edit or a new status. DraftIsIdle is a timer.
var (
	WasChanged  = contract.Topic[Event]{Name: "application.changed", Schema: 1, Key: Event.Key}
	WasReviewed = contract.Topic[Event]{Name: "application.reviewed", Schema: 1, Key: Event.Key}
	WasDecided  = contract.Topic[Event]{Name: "application.decided", Schema: 1, Key: Event.Key}
	DraftIsIdle = contract.Topic[Event]{Name: "application.draft_idle", Schema: 1, Key: Event.Key}
)

// Reviewer is the role of the staff who score applications.
const Reviewer = "reviewer"

// Service has the module's methods, which work on the applications of the context's foundation. Applicants see their own applications,
// and its members see all that were submitted. Any other application is NotFound.
type Service interface {
	// GetFoundation returns what applicants may know of the foundation.
	//holon:idempotent
	GetFoundation(ctx context.Context, r struct{}) (Foundation, error)
	// Create starts a draft.
	Create(ctx context.Context, r CreateRequest) (Application, error)
	// Edit replaces the proposal of a draft.
	//holon:idempotent
	Edit(ctx context.Context, r EditRequest) (Application, error)
	// Submit hands a draft to the reviewers.
	Submit(ctx context.Context, r ID) (Application, error)
	// Get returns one application.
	//holon:idempotent callers=gateway,document
	Get(ctx context.Context, r ID) (Application, error)
	// List returns applications, the newest first.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (contract.Page[Application], error)
	// AddReview scores a submitted application. Each reviewer has one review.
	AddReview(ctx context.Context, r ReviewRequest) (Review, error)
	// ListReviews returns the reviews of somebody else's application.
	//holon:idempotent
	ListReviews(ctx context.Context, r ID) (ReviewList, error)
	// Decide approves or rejects a reviewed application.
	Decide(ctx context.Context, r DecideRequest) (Application, error)
}

// Foundation is the reply of Service.GetFoundation.
type Foundation struct {
	Name string `json:"name"`
}

// Status says how far an application has come.
type Status string

// An application is Cancelled if its fund lacks the money, or if an operator cancels its flow.
const (
	Draft     Status = "draft"
	Submitted Status = "submitted"
	Reviewed  Status = "reviewed"
	Approved  Status = "approved"
	Rejected  Status = "rejected"
	Paid      Status = "paid"
	Cancelled Status = "cancelled"
)

// Proposal is the part of an application that the applicant writes.
type Proposal struct {
	Title   string `json:"title" minLength:"1" maxLength:"200"`
	Summary string `json:"summary" maxLength:"5000"`
	FundID  int64  `json:"fund_id"`
	Cents   int64  `json:"cents" minimum:"1" maximum:"100000000000"`
}

// Application is a request for a grant.
type Application struct {
	ID int64 `json:"id" doc:"each foundation numbers its applications from 1"`
	Proposal
	Owner        string     `json:"owner" doc:"the ID of the applicant's account"`
	Applicant    string     `json:"applicant"`
	Status       Status     `json:"status" enum:"draft,submitted,reviewed,approved,rejected,paid,cancelled"`
	GrantedCents *int64     `json:"granted_cents" doc:"null unless an admin has approved"`
	CancelReason string     `json:"cancel_reason" doc:"empty unless the application is cancelled"`
	CreatedAt    time.Time  `json:"created_at"`
	SubmittedAt  *time.Time `json:"submitted_at"`
}

// Require fails with "wrong_status" unless the application has the status.
func (a Application) Require(want Status) error {
	if a.Status != want {
		return status.New(status.Conflict, "wrong_status", "application %d has the status %s, and this needs the status %s", a.ID, a.Status, want)
	}
	return nil
}

// Event names an application. It has no personal data, because holon keeps events for days.
type Event struct {
	ID     int64  `json:"id"`
	Owner  string `json:"owner"`
	Status Status `json:"status"`
}

// Key makes the events of one application arrive in order. It needs no foundation, because holon keeps the keys of tenants apart.
func (e Event) Key() string { return strconv.FormatInt(e.ID, 10) }

// ID names an application.
type ID struct {
	ID int64 `json:"id" path:"id"`
}

// CreateRequest is the request of Service.Create. A repeat with the same Idempotency-Key creates no second draft.
type CreateRequest struct {
	Proposal
	Once contract.Once `json:"once"`
}

// EditRequest is the request of Service.Edit.
type EditRequest struct {
	ID int64 `json:"id" path:"id"`
	Proposal
}

// ListRequest selects applications. An empty filter selects all.
type ListRequest struct {
	contract.PageRequest
	Status Status `json:"status" query:"status" enum:"draft,submitted,reviewed,approved,rejected,paid,cancelled"`
	FundID *int64 `json:"fund_id" query:"fund_id"`
	Search string `json:"search" query:"search" maxLength:"200" doc:"a part of the title or of the applicant's name, in any letter case"`
}

// Review is a reviewer's opinion. Applicants never see it.
type Review struct {
	Reviewer  string    `json:"reviewer"`
	Score     int       `json:"score"`
	Comment   string    `json:"comment"`
	CreatedAt time.Time `json:"created_at"`
}

// ReviewList is the reply of Service.ListReviews.
type ReviewList struct {
	Items []Review `json:"items"`
}

// ReviewRequest is the request of Service.AddReview.
type ReviewRequest struct {
	ID      int64  `json:"id" path:"id"`
	Score   int    `json:"score" minimum:"1" maximum:"5"`
	Comment string `json:"comment" maxLength:"5000"`
}

// DecideRequest is the request of Service.Decide.
type DecideRequest struct {
	ID           int64 `json:"id" path:"id"`
	GrantedCents int64 `json:"granted_cents" minimum:"0" doc:"at most the requested amount; 0 rejects the application"`
}
