import { http } from '@google-cloud/functions-framework';

/** The least that takes a push: the framework reads the body, and the function acks it. */
http('bare', (_request, response) => void response.status(204).end());
