package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/smithy-go/logging"
	"github.com/twmb/franz-go/pkg/sasl"
	mskiam "github.com/twmb/franz-go/pkg/sasl/aws"
)

// iamMechanism returns Amazon MSK's AWS_MSK_IAM, with the AWS SDK's default credentials. It does not use the network: the SDK fetches
// credentials for the first connection, and renews them before they expire.
func iamMechanism() (sasl.Mechanism, error) {
	awsConfig, err := config.LoadDefaultConfig(context.Background(),
		config.WithDefaultsMode(aws.DefaultsModeStandard), // the mode auto would query the metadata service now
		config.WithLogger(logging.Nop{}),
		// The SDK would give each session a new name, and Kafka refuses a connection's next login if the principal has changed.
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) { o.RoleSessionName = cmp.Or(o.RoleSessionName, "holon") }),
	)
	if err != nil {
		return nil, fmt.Errorf("the AWS variables or profile cannot be used: %w", err)
	}
	return mskiam.ManagedStreamingIAM(func(ctx context.Context) (mskiam.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
		defer cancel()
		key, err := awsConfig.Credentials.Retrieve(ctx)
		if _, processFailed := errors.AsType[*processcreds.ProviderError](err); processFailed { // the SDK's error may quote the key
			return mskiam.Auth{}, errors.New("no AWS credentials: the profile's credential_process has failed: run it by hand, and check that it prints valid JSON")
		}
		if err != nil { // the error is not wrapped, because a network error would then be blamed on the broker
			return mskiam.Auth{}, fmt.Errorf("no AWS credentials (give the instance or the pod a role): %s", err.Error())
		}
		return mskiam.Auth{AccessKey: key.AccessKeyID, SecretKey: key.SecretAccessKey, SessionToken: key.SessionToken}, nil
	}), nil
}
