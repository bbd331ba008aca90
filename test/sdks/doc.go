// Package sdks tests real nodes with clients and servers of the Python SDK 1 and 2, FastMCP and the Java SDK.
// Run make sdks, which installs the versions in requirements and java/pom.xml.
package sdks
