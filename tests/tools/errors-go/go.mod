// The dependencies of the Go worker in tests/clients/errors.
module holdfast.example/tests/tools

go 1.27

require (
	gopkg.in/yaml.v3 v3.0.1
)

require (
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
)
