version: 1
url: http://web/
request: PUT
data: item=1
