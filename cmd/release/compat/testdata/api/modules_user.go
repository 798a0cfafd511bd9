package user

import "context"
import "holon/transport/contract"
import "fmt"
import "log/slog"
import "time"

type APIKey struct {
	ID         string
	Owner      string
	OwnerEmail string
	Name       string
	Scopes     []string
	CreatedAt  time.Time
	ExpiresAt  time.Time
}

const APIKeyIDLength = 16

type APIKeyPage struct {
	Items      []APIKey
	NextCursor string
}

const APIKeyPrefix = "holon_"

const APIKeySecretLength = 40

type APIKeyText string

func (APIKeyText) Format(s fmt.State, _ rune)
func (APIKeyText) LogValue() slog.Value
func (APIKeyText) String() string

type APIKeys interface {
	CheckAPIKey(ctx context.Context, r CheckAPIKeyRequest) (CheckAPIKeyReply, error)
	CreateAPIKey(ctx context.Context, r CreateAPIKeyRequest) (CreateAPIKeyReply, error)
	ListAPIKeys(ctx context.Context, r ListAPIKeysRequest) (APIKeyPage, error)
	RevokeAPIKey(ctx context.Context, r RevokeAPIKeyRequest) (APIKey, error)
}

type AddressRequest struct {
	Email string
}

var AssignPassword contract.Method[AssignPasswordRequest, User]

type AssignPasswordRequest struct {
	Email    string
	Password string
}

var AssignRoles contract.Method[AssignRolesRequest, User]

type AssignRolesRequest struct {
	Email  string
	Add    []string
	Remove []string
}

const Audience = "holon"

type Census interface {
	Gone(ctx context.Context, r GoneRequest) (GoneReply, error)
}

var ChangePassword contract.Method[ChangePasswordRequest, Session]

type ChangePasswordRequest struct {
	ID       string
	Current  string
	Password string
	Client   string
}

type Changed struct {
	ID      string
	Version int64
	At      time.Time
}

var CheckAPIKey contract.Method[CheckAPIKeyRequest, CheckAPIKeyReply]

type CheckAPIKeyReply struct {
	Subject   string
	Scopes    []string
	Key       string
	ExpiresAt time.Time
}

type CheckAPIKeyRequest struct {
	ID     string
	Digest []byte
}

var CheckLink contract.Method[CheckLinkRequest, CheckLinkReply]

type CheckLinkReply struct {
	Valid      bool
	Verified   bool
	SignInPage string
}

type CheckLinkRequest struct {
	Token string
}

var Contract contract.Contract

var CreateAPIKey contract.Method[CreateAPIKeyRequest, CreateAPIKeyReply]

type CreateAPIKeyReply struct {
	APIKey APIKey
	Text   APIKeyText
}

func (CreateAPIKeyReply) LogValue() slog.Value

type CreateAPIKeyRequest struct {
	Email  string
	Name   string
	Scopes []string
	TTL    time.Duration
}

var Delete contract.Method[DeleteRequest, DeleteReply]

type DeleteReply struct {
}

type DeleteRequest struct {
	ID        string
	IfVersion int64
}

var Demote contract.Method[DemoteRequest, User]

type DemoteRequest struct {
	Email string
}

type Demoter interface {
	Demote(ctx context.Context, r DemoteRequest) (User, error)
}

type Directory interface {
	ListAccounts(ctx context.Context, r ListRequest) (Page, error)
}

var EndSessions contract.Method[EndSessionsRequest, EndSessionsReply]

type EndSessionsReply struct {
}

type EndSessionsRequest struct {
	ID      string
	Session string
	Current bool
}

var ErrUndeliverable error

var Exists contract.Method[ExistsRequest, ExistsReply]

type ExistsReply struct {
	Exists bool
}

type ExistsRequest struct {
	ID string
}

var Find contract.Method[FindRequest, User]

var FindByEmail contract.Method[FindRequest, User]

type FindRequest struct {
	Email string
}

var FindSessions contract.Method[FindRequest, SessionList]

var Get contract.Method[GetRequest, User]

type GetRequest struct {
	ID string
}

var Gone contract.Method[GoneRequest, GoneReply]

type GoneReply struct {
	APIKeys []string
	Users   []string
}

type GoneRequest struct {
	APIKeys []string
	Users   []string
}

var ImportAccounts contract.Method[ImportRequest, ImportReply]

type ImportReply struct {
	Created  int
	Existing int
	Refused  map[int]string
}

type ImportRequest struct {
	Accounts []ImportedAccount
	DryRun   bool
	KnownIDs []string
}

type ImportedAccount struct {
	ID            string
	Email         string
	Name          string
	PasswordHash  string
	EmailVerified bool
	Suspended     bool
	Roles         []string
	CreatedAt     time.Time
}

type Importer interface {
	ImportAccounts(ctx context.Context, r ImportRequest) (ImportReply, error)
}

func IsAPIKeyID(text string) bool

var IssueSession contract.Method[IssueSessionRequest, Session]

type IssueSessionRequest struct {
	ID     string
	Client string
}

const Issuer = "holon"

type Key struct {
	ID        string
	State     string
	Public    []byte
	CreatedAt time.Time
}

type KeySet struct {
	Keys []Key
}

var Keys contract.Method[KeysRequest, KeySet]

type KeysRequest struct {
}

type LinkChecker interface {
	CheckLink(ctx context.Context, r CheckLinkRequest) (CheckLinkReply, error)
}

type LinkReply struct {
}

type LinkRequest struct {
	Email  string
	Client string
}

type Links interface {
	RequestReset(ctx context.Context, r LinkRequest) (LinkReply, error)
	RequestVerification(ctx context.Context, r LinkRequest) (LinkReply, error)
	ResetPassword(ctx context.Context, r ResetPasswordRequest) (User, error)
	VerifyEmail(ctx context.Context, r VerifyEmailRequest) (User, error)
}

var List contract.Method[ListRequest, Page]

var ListAPIKeys contract.Method[ListAPIKeysRequest, APIKeyPage]

type ListAPIKeysRequest struct {
	Email  string
	Cursor string
	Limit  int
}

var ListAccounts contract.Method[ListRequest, Page]

var ListMail contract.Method[ListMailRequest, MailQueue]

type ListMailRequest struct {
}

type ListRequest struct {
	Cursor string
	Limit  int
}

var ListRevocations contract.Method[ListRevocationsRequest, RevocationPage]

type ListRevocationsRequest struct {
	After int64
}

var ListSessions contract.Method[ListSessionsRequest, SessionList]

type ListSessionsRequest struct {
	ID string
}

var Login contract.Method[LoginRequest, Session]

type LoginRequest struct {
	Email    string
	Password string
	Client   string
}

type Mail struct {
	Kind         MailKind
	To           string
	UserID       string
	Name         string
	Link         string
	ValidFor     time.Duration
	IsNewAddress bool
	Subject      string
	Text         string
	HTML         string
}

type MailAdmin interface {
	ListMail(ctx context.Context, r ListMailRequest) (MailQueue, error)
	MarkVerified(ctx context.Context, r AddressRequest) (User, error)
	SendReset(ctx context.Context, r AddressRequest) (User, error)
}

const MailEmailChanged MailKind = "email_changed"

type MailKind string

const MailPasswordChanged MailKind = "password_changed"

type MailQueue struct {
	Waiting int64
	GivenUp int64
	Items   []QueuedMail
}

type MailResender interface {
	ResendMail(ctx context.Context, r ResendMailRequest) (ResendMailReply, error)
}

const MailReset MailKind = "reset"

const MailVerification MailKind = "verification"

var MarkVerified contract.Method[AddressRequest, User]

const MaxAPIKeyName = 64

const MaxAPIKeyTTL time.Duration = 315360000000000000

const MaxAPIKeys = 100

const MaxEmail = 254

const MaxGone = 1000

const MaxImport = 500

const MaxName = 200

const MaxPassword = 128

const MaxScope = 64

const MaxScopes = 32

const MaxSessions = 100

var MergeAccounts contract.Method[MergeRequest, MergeReply]

type MergeReply struct {
	ImportReply
	Completed       int
	WithNewID       int
	WithoutPassword int
	Suspended       int
	Unverified      int
}

type MergeRequest struct {
	ImportRequest
	DropUnsupportedHashes bool
}

type Merger interface {
	MergeAccounts(ctx context.Context, r MergeRequest) (MergeReply, error)
}

const MinAPIKeyTTL time.Duration = 1000000000

const MinPassword = 8

type Operators interface {
	AssignPassword(ctx context.Context, r AssignPasswordRequest) (User, error)
	AssignRoles(ctx context.Context, r AssignRolesRequest) (User, error)
	Find(ctx context.Context, r FindRequest) (User, error)
	FindSessions(ctx context.Context, r FindRequest) (SessionList, error)
	SignOut(ctx context.Context, r SignOutRequest) (EndSessionsReply, error)
}

type Page struct {
	Items      []User
	NextCursor string
}

func ParseAPIKey(text string) (id string, digest []byte, ok bool)

type Passwords interface {
	ChangePassword(ctx context.Context, r ChangePasswordRequest) (Session, error)
	SetPassword(ctx context.Context, r SetPasswordRequest) (User, error)
}

var Promote contract.Method[PromoteRequest, User]

type PromoteRequest struct {
	Email string
}

type QueuedMail struct {
	Kind     MailKind
	To       string
	QueuedAt time.Time
	Attempts int64
	NextAt   time.Time
	Error    string
}

var Refresh contract.Method[RefreshRequest, Session]

type RefreshRequest struct {
	RefreshToken string
	Client       string
}

var Register contract.Method[RegisterRequest, User]

type RegisterRequest struct {
	Name     string
	Email    string
	Password string
	Client   string
}

var RequestReset contract.Method[LinkRequest, LinkReply]

var RequestVerification contract.Method[LinkRequest, LinkReply]

var ResendMail contract.Method[ResendMailRequest, ResendMailReply]

type ResendMailReply struct {
	Queued int64
}

type ResendMailRequest struct {
	Email string
}

var ResetPassword contract.Method[ResetPasswordRequest, User]

type ResetPasswordRequest struct {
	Token    string
	Password string
	Client   string
}

type Revocation struct {
	Seq     int64
	User    string
	Session string
	Except  string
	Role    string
	Until   time.Time
}

type RevocationPage struct {
	Items []Revocation
	More  bool
	Reset bool
}

type Revocations interface {
	ListRevocations(ctx context.Context, r ListRevocationsRequest) (RevocationPage, error)
}

var RevokeAPIKey contract.Method[RevokeAPIKeyRequest, APIKey]

type RevokeAPIKeyRequest struct {
	ID string
}

type Roles interface {
	SetRoles(ctx context.Context, r SetRolesRequest) (User, error)
}

var RotateKeys contract.Method[RotateKeysRequest, KeySet]

type RotateKeysRequest struct {
}

func ScopeKinds() []string

var SendReset contract.Method[AddressRequest, User]

type Sender interface {
	Send(ctx context.Context, m Mail) error
}

type Service interface {
	CheckAPIKey(ctx context.Context, r CheckAPIKeyRequest) (CheckAPIKeyReply, error)
	CreateAPIKey(ctx context.Context, r CreateAPIKeyRequest) (CreateAPIKeyReply, error)
	Delete(ctx context.Context, r DeleteRequest) (DeleteReply, error)
	Exists(ctx context.Context, r ExistsRequest) (ExistsReply, error)
	Get(ctx context.Context, r GetRequest) (User, error)
	Keys(ctx context.Context, r KeysRequest) (KeySet, error)
	List(ctx context.Context, r ListRequest) (Page, error)
	ListAPIKeys(ctx context.Context, r ListAPIKeysRequest) (APIKeyPage, error)
	Login(ctx context.Context, r LoginRequest) (Session, error)
	Promote(ctx context.Context, r PromoteRequest) (User, error)
	Register(ctx context.Context, r RegisterRequest) (User, error)
	RevokeAPIKey(ctx context.Context, r RevokeAPIKeyRequest) (APIKey, error)
	RotateKeys(ctx context.Context, r RotateKeysRequest) (KeySet, error)
	Update(ctx context.Context, r UpdateRequest) (User, error)
}

type Session struct {
	AccessToken  string
	TokenType    string
	ExpiresIn    int64
	RefreshToken string
	SessionID    string
	UserID       string
}

func SessionID(accessToken string) string

type SessionInfo struct {
	ID        string
	CreatedAt time.Time
	UsedAt    time.Time
	Client    string
	ExpiresAt time.Time
}

type SessionList struct {
	Items []SessionInfo
}

type Sessions interface {
	EndSessions(ctx context.Context, r EndSessionsRequest) (EndSessionsReply, error)
	IssueSession(ctx context.Context, r IssueSessionRequest) (Session, error)
	ListSessions(ctx context.Context, r ListSessionsRequest) (SessionList, error)
	Refresh(ctx context.Context, r RefreshRequest) (Session, error)
}

var SetPassword contract.Method[SetPasswordRequest, User]

type SetPasswordRequest struct {
	ID       string
	Password string
	Keep     string
}

var SetRoles contract.Method[SetRolesRequest, User]

type SetRolesRequest struct {
	ID    string
	Roles []string
}

var SetSuspended contract.Method[SetSuspendedRequest, User]

type SetSuspendedRequest struct {
	ID        string
	Suspended bool
}

var SignOut contract.Method[SignOutRequest, EndSessionsReply]

type SignOutRequest struct {
	Email     string
	Session   string
	Everybody bool
}

type Support interface {
	FindByEmail(ctx context.Context, r FindRequest) (User, error)
	SetSuspended(ctx context.Context, r SetSuspendedRequest) (User, error)
	Suspend(ctx context.Context, r SuspendRequest) (User, error)
}

var Suspend contract.Method[SuspendRequest, User]

type SuspendRequest struct {
	Email string
	Undo  bool
}

var Update contract.Method[UpdateRequest, User]

type UpdateRequest struct {
	ID              string
	Name            *string
	Email           *string
	IfVersion       int64
	CurrentPassword string
	Client          string
}

type User struct {
	ID            string
	Name          string
	Email         string
	Roles         []string
	CreatedAt     time.Time
	UpdatedAt     time.Time
	Version       int64
	OrderCount    int64
	OrderTotals   map[string]int64
	EmailVerified bool
	PendingEmail  string
	Suspended     bool
	MailLimited   bool
}

var VerifyEmail contract.Method[VerifyEmailRequest, User]

type VerifyEmailRequest struct {
	Token string
}

var WasCreated contract.Topic[Changed]

var WasDeleted contract.Topic[Changed]

var WasUpdated contract.Topic[Changed]
