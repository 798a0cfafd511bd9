package rabbitmq

import "holon/modules/broker"

func Kind() broker.Kind
