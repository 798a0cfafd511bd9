package eventbridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/endpoint"
	"holon/modules/broker/internal/fanout"
)

// Kind returns the description of the broker "eventbridge", for cmd.Program.Brokers. It supports only sending.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "eventbridge",
		Target: func() broker.Target {
			return &targetSettings{Concurrency: 8, Timeout: 10 * time.Second, CheckBusEvery: 30 * time.Second}
		},
	}
}

// targetSettings holds the settings for sending events to Amazon EventBridge.
type targetSettings struct {
	Bus                 string        `yaml:"bus" help:"name or ARN of the event bus"`
	Region              string        `yaml:"region" help:"AWS region; empty means the region of the bus's ARN, of AWS_REGION or of the profile"`
	Endpoint            string        `yaml:"endpoint" help:"URL of the API, such as a VPC endpoint; empty means the region's default"`
	AccessKeyID         string        `yaml:"access_key_id" secret:"optional" help:"access key ID; empty means the AWS SDK's default credentials"`
	AccessKeyIDFile     string        `yaml:"access_key_id_file" help:"file with the access key ID"`
	SecretAccessKey     string        `yaml:"secret_access_key" secret:"optional" help:"secret access key"`
	SecretAccessKeyFile string        `yaml:"secret_access_key_file" help:"file with the secret access key"`
	SessionToken        string        `yaml:"session_token" secret:"optional" help:"session token of a temporary access key"`
	SessionTokenFile    string        `yaml:"session_token_file" help:"file with the session token"`
	CheckBusEvery       time.Duration `yaml:"check_bus_every" help:"how often to check that the bus exists; EventBridge drops events for a missing bus; 0s means never"`
	Concurrency         int           `yaml:"concurrency" help:"maximum number of concurrent calls from each module of a node; a call carries up to 10 events"`
	Timeout             time.Duration `yaml:"timeout" help:"time limit for one call"`
	Insecure            bool          `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	TLS                 broker.TLS    `yaml:"tls" help:"certificates for the endpoint"`
}

var (
	// busPattern matches the name or ARN of a bus, as the API reference defines them. Its group captures the region of an ARN.
	busPattern    = regexp.MustCompile(`^(?:arn:aws[\w-]*:events:([a-z0-9-]+):\d{12}:event-bus/)?[\w.-]{1,256}$`)
	regionPattern = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)+$`)
)

func (t *targetSettings) Validate() error {
	errs := []error{
		configs.Between("concurrency", t.Concurrency, 1, 512),
		configs.Between("timeout", t.Timeout, 10*time.Millisecond, 10*time.Minute),
		configs.Between("check_bus_every", t.CheckBusEvery, 0, 24*time.Hour),
	}
	if !busPattern.MatchString(t.Bus) {
		errs = append(errs, configs.Invalid("bus", "must be the name of an event bus, such as default, or its ARN, not %q", t.Bus))
	}
	switch busRegion := t.regionOfBus(); {
	case t.Region == "":
	case !regionPattern.MatchString(t.Region):
		errs = append(errs, configs.Invalid("region", "must be the code of a region, such as eu-central-1, not %q", t.Region))
	case busRegion != "" && busRegion != t.Region:
		errs = append(errs, configs.Invalid("region", "is %s, but the bus is in %s: remove region", t.Region, busRegion))
	}
	if t.Endpoint != "" {
		_, err := endpoint.ParseURL("endpoint", t.Endpoint, t.TLS, t.Insecure)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// regionOfBus returns the region in the bus's ARN, or "" if the bus is given by name.
func (t *targetSettings) regionOfBus() string {
	if found := busPattern.FindStringSubmatch(t.Bus); found != nil {
		return found[1]
	}
	return ""
}

func (t *targetSettings) String() string {
	if t.Region == "" || t.regionOfBus() != "" {
		return "bus " + t.Bus
	}
	return "bus " + t.Bus + " in " + t.Region
}

func (t *targetSettings) Open(env broker.Env) (broker.Sender, error) {
	awsConfig, err := t.loadAWSConfig()
	if err != nil {
		return nil, err
	}
	tlsSettings := t.TLS
	tlsSettings.CAFile = cmp.Or(tlsSettings.CAFile, os.Getenv("AWS_CA_BUNDLE"))
	tlsConfig, err := tlsSettings.Config(env)
	if err != nil {
		return nil, err
	}
	c := &clientCache{config: awsConfig, endpoint: t.Endpoint, transport: endpoint.NewTransport(tlsConfig, t.Concurrency, true)}
	if url := c.newClient(aws.Credentials{}).Options().BaseEndpoint; url != nil && t.Endpoint == "" {
		if _, err := endpoint.ParseURL("the endpoint in AWS_ENDPOINT_URL or in the AWS profile", *url, t.TLS, t.Insecure); err != nil {
			return nil, err
		}
	}
	return &sender{
		bus: t.Bus, timeout: t.Timeout, clients: c, limiter: fanout.New(t.Concurrency, t.Timeout),
		busChecker: newBusChecker(t.Bus, t.CheckBusEvery, env),
	}, nil
}

// loadAWSConfig reads the AWS environment variables and profile. It does not use the network: the SDK fetches credentials only when
// they are needed.
func (t *targetSettings) loadAWSConfig() (aws.Config, error) {
	options := []func(*config.LoadOptions) error{
		config.WithRegion(cmp.Or(t.Region, t.regionOfBus())),
		config.WithDefaultsMode(aws.DefaultsModeStandard), // the mode auto would query the metadata service now
		config.WithLogger(logging.Nop{}),
	}
	key, err := t.accessKey(context.Background())
	if err != nil {
		return aws.Config{}, err
	}
	if key.HasKeys() {
		options = append(options, config.WithCredentialsProvider(aws.AnonymousCredentials{})) // skips the default credential chain
	}
	awsConfig, err := config.LoadDefaultConfig(context.Background(), options...)
	switch {
	case err != nil:
		return awsConfig, fmt.Errorf("the AWS variables or profile cannot be used: %w", err)
	case awsConfig.Region == "":
		return awsConfig, errors.New("region is not set: set it or AWS_REGION, or give bus as an ARN")
	case key.HasKeys():
		awsConfig.Credentials = aws.CredentialsProviderFunc(t.accessKey) // bypasses the SDK's cache, so that the files can be replaced
	}
	return awsConfig, nil
}

// accessKey reads the access key from the settings or their files. The result is empty if the settings have no key.
func (t *targetSettings) accessKey(context.Context) (aws.Credentials, error) {
	id, idErr := broker.Secret("access_key_id", t.AccessKeyID, t.AccessKeyIDFile)
	secret, secretErr := broker.Secret("secret_access_key", t.SecretAccessKey, t.SecretAccessKeyFile)
	token, tokenErr := broker.Secret("session_token", t.SessionToken, t.SessionTokenFile)
	if err := cmp.Or(idErr, secretErr, tokenErr); err != nil {
		return aws.Credentials{}, err
	}
	key := aws.Credentials{AccessKeyID: strings.TrimSpace(id), SecretAccessKey: strings.TrimSpace(secret), SessionToken: strings.TrimSpace(token)}
	if !key.HasKeys() && id+secret+token != "" {
		return aws.Credentials{}, errors.New("the access key is incomplete: set both access_key_id and secret_access_key")
	}
	return key, nil
}
