tag: "1"
replicas: 2
password: first-password
color: red
