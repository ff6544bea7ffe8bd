import { http } from '@google-cloud/functions-framework';

/** The minimal push endpoint: the framework reads the body, and the function acks the message. */
http('bare', (_request, response) => void response.status(204).end());
