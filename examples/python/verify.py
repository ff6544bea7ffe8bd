from google.auth.exceptions import GoogleAuthError
from google.auth.transport.requests import Request
from google.oauth2.id_token import verify_oauth2_token

AUDIENCE = "https://mail.example.com"
ACCOUNTS = {"ptk-route-mail@my-project.iam.gserviceaccount.com"}


def is_from_route(authorization, request=Request()):
    token = (authorization or "").removeprefix("Bearer ")
    try:  # Checks the signature, the issuer, the expiry and the audience.
        claims = verify_oauth2_token(token, request, AUDIENCE, clock_skew_in_seconds=10)
    except (GoogleAuthError, ValueError):
        return False
    return claims.get("email_verified") is True and claims.get("email") in ACCOUNTS
