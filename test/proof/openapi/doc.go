// Package openapi calls Prism, Gitea, FastAPI, Django REST framework and NestJS as tools, and converts
// GitHub's description. make openapi-proof runs it, and installs those programs with npm and micromamba.
package openapi
