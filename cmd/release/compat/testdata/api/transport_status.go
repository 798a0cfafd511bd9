package status

const Canceled Code = 13

type Code uint8

func (Code) HTTP() int
func (Code) Known() bool
func (Code) String() string

func CodeOf(err error) Code

func Codes() []Code

const Conflict Code = 7

const DeadlineExceeded Code = 12

const DetailHint = "hint"

const DetailRetryAfter = "retry_after"

const DetailScope = "scope"

const DetailTokenFault = "token_fault"

type Error struct {
	Code    Code
	Reason  string
	Message string
	Details map[string]string
}

func (*Error) Because(cause error) *Error
func (*Error) Error() string
func (*Error) Fields() (fields map[string][]string)
func (*Error) Is(target error) bool
func (*Error) Name() string
func (*Error) Unwrap() error
func (*Error) With(detail string, value string) *Error
func (*Error) WithCause(cause error) *Error
func (*Error) WithField(field string, message string) *Error

const Exhausted Code = 10

func From(err error) *Error

func FromHTTP(httpStatus int) Code

const Internal Code = 1

const Invalid Code = 3

const Malformed Code = 2

func New(code Code, reason string, format string, args ...any) *Error

const NotFound Code = 6

const PermissionDenied Code = 5

const PreconditionFailed Code = 8

func Reduce(err error) *Error

const StorageFull Code = 14

const TooLarge Code = 9

const Unauthenticated Code = 4

const Unavailable Code = 11

const Unimplemented Code = 15

func WithoutCause(err error) *Error

func Wrap(cause error) *Error
