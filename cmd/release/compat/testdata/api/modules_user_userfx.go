package userfx

import "holon/modules"
import "time"
import "holon/modules/user"

type MailSettings struct {
	SMTP       string
	TLS        string
	Username   string
	Password   string
	From       string
	URL        string
	ResetPage  string
	VerifyPage string
	Verify     string
	ResetTTL   time.Duration
	VerifyTTL  time.Duration
	SignInPage string
	Helo       string
	Timeout    time.Duration
	PerIP      int
}

func Module() modules.Module

type Options struct {
	Roles    []string
	NoRoutes bool
	Sender   any
	Texts    func(user.Mail) user.Mail
}

type Settings struct {
	TokenTTL     time.Duration
	SessionTTL   time.Duration
	SessionIdle  time.Duration
	KeyLead      time.Duration
	Hashes       int
	Guesses      int
	GuessesPerIP int
	SignUpClosed bool
	Mail         MailSettings
}

func (*Settings) Validate() error

func With(o Options) modules.Module
