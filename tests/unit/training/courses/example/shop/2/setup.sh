#!/bin/bash
ssh node01 'busybox httpd -p 8080 -h /opt/shop'
sed 's/PORT/8080/' /etc/killercoda/host >/root/url
