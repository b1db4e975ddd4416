module holdfast.example/tests/errors

go 1.27

require (
	gopkg.in/yaml.v3 v3.0.1
	holdfast.example/proto/go v0.0.0
)

require (
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
)

replace holdfast.example/proto/go => ../../../../proto/go
